#!/bin/sh
# Stands in for the programs that the user data calls. It runs in the machine's folder, beside those
# of the other machines, and notes each call in a file for the test to carry out.

# `setup` needs systemd. tests/modules runs the real one.
quorate() {
    [ "$1" = setup ] || { "$QUORATE_PROGRAM" "$@"; return; }
    for word; do :; done
    echo "bind_addr = \"${CONSUL_HTTP_ADDR%:*}\"" | cat - "${word#*=}" >consul.hcl
    touch start-agent
}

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
