#!/bin/sh
# Stops the program of `quorate lock` and its children once standard input is closed. See watcher.rs.
mark=$1
grace=$2
trap '' HUP INT QUIT TERM USR1 USR2
read -r _ _ _ _ _ session _ </proc/$$/stat

# The program's process id, or its group's with a minus sign. Nothing follows but the end of the input.
read -r targets
read -r _

# Adds a live process and its descendants. A daemon has left the session, and is meant to stay.
add() {
    case " $targets " in *" $1 "*) return ;; esac
    grep -q ") [^Z] [0-9]* [0-9]* $session " "/proc/$1/stat" || return
    targets="$targets $1"
    # shellcheck disable=SC2013 # The files hold words, not lines.
    for child in $(cat "/proc/$1"/task/*/children); do add "$child"; done
}

# Sends a signal to all that is left, and fails if nothing is.
send() {
    if [ "${targets#-}" = "$targets" ]; then
        # Without a group, only the mark in its environment leads to a process whose parent is gone.
        known="$targets $(grep -lF "$mark" /proc/[0-9]*/environ | cut -d/ -f3)"
        targets=
        for pid in $known; do add "$pid"; done
    fi
    result=1
    for target in $targets; do kill -s "$1" -- "$target" && result=0; done
    return $result
}

send TERM || exit
sleep "$grace" &
while kill -s 0 $! && send 0; do sleep 0.1; done
send KILL
# The watcher's own group has only the timer left.
kill -s KILL -- -$$
