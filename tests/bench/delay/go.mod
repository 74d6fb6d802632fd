module quorate/bench/delay

go 1.27.0
