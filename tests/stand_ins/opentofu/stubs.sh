#!/bin/sh
# Stands in for the programs that the user data calls. It runs in the machine's folder, beside those
# of the other machines, and notes each call in a file for the test to carry out.

systemctl() { [ "$1" != is-active ] && touch "$1-$2"; }
runuser() { touch "$5" && false; }
journalctl() { echo "the end of the journal"; }
# `setup` needs systemd, so the script takes its way for older images. tests/modules boots the other.
quorate() { [ "$1" != setup ] && "$QUORATE_PROGRAM" "$@"; }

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
