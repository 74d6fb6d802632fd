module quorate/bench/delay

go 1.26.0
