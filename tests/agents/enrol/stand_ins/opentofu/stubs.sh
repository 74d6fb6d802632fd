#!/bin/sh
# Stands in for the programs that the user data calls. It runs in the machine's folder, beside those
# of the other machines, and notes each call in a file for the test to carry out.

systemctl() { touch "$1-$2"; }
runuser() { touch "$5" && false; }
journalctl() { echo "the end of the journal"; }
quorate() { "$QUORATE_PROGRAM" "$@"; }

aws() {
    touch "$2"
    case $2 in
    describe-auto-scaling-groups)
        for folder in ../i-*; do
            if [ -e "$folder/unhealthy" ]; then basename "$folder"; fi
        done
        ;;
    terminate-instances)
        for word; do
            case $word in i-*) mv "../$word/unhealthy" "../$word/terminated" ;; esac
        done
        ;;
    esac
}
