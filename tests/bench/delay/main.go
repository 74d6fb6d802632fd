// A proxy that passes connections on to the server port of the same address, and delays their data.
// The script `run` redirects the agents to it.
package main

import (
	"bytes"
	"fmt"
	"log"
	"net"
	"time"
)

const delayEachWay = 5 * time.Millisecond

type chunk struct {
	data []byte
	due  time.Time
}

func main() {
	listener, err := net.Listen("tcp4", ":9300")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("listening")
	for {
		caller, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go serve(caller)
	}
}

// The connection keeps the caller's address, because servers recognise each other by it.
func serve(caller net.Conn) {
	from := &net.TCPAddr{IP: caller.RemoteAddr().(*net.TCPAddr).IP}
	to := &net.TCPAddr{IP: caller.LocalAddr().(*net.TCPAddr).IP, Port: 8300}
	server, err := net.DialTCP("tcp4", from, to)
	if err != nil {
		caller.Close()
		return
	}
	go copyDelayed(server, caller)
	copyDelayed(caller, server)
}

func copyDelayed(to, from net.Conn) {
	inFlight := make(chan chunk, 4096)
	defer close(inFlight)
	go func() {
		defer to.Close()
		for next := range inFlight {
			time.Sleep(time.Until(next.due))
			if _, err := to.Write(next.data); err != nil {
				from.Close()
			}
		}
	}()
	buffer := make([]byte, 256<<10)
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		inFlight <- chunk{bytes.Clone(buffer[:count]), time.Now().Add(delayEachWay)}
	}
}
