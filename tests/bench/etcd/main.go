// Command etcd measures three servers each of Quorate, etcd and Consul with one load generator.
//
// It is written in Go so that etcd is called through its own client. The programs take turns, and the
// table shows the median of the runs. Two light callers work beside the measured ones.
package main

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	keys     = 10_000
	callers  = 64
	watchers = 1_000
	window   = 2 * time.Second
	// Positions in cluster.hosts.
	leader, follower, company = 0, 1, 2
)

var value = strings.Repeat("x", 100)

// A row of the table.
type row struct {
	name    string
	measure func(*cluster) float64
}

var rows = []row{
	{"writes/s, 1 caller", func(c *cluster) float64 { return c.rate(leader, 1, write) }},
	{"writes/s, 64 callers", func(c *cluster) float64 { return c.rate(leader, callers, write) }},
	{"consistent reads/s at the leader", func(c *cluster) float64 { return c.rate(leader, callers, read) }},
	{"consistent reads/s at a follower", func(c *cluster) float64 { return c.rate(follower, callers, read) }},
	{"a write to 1,000 watchers, ms", (*cluster).wakeWatchers},
}

func main() {
	quorate := flag.String("quorate", "quorate", "the program, or several builds of it, separated by commas")
	etcd := flag.String("etcd", "etcd", "the program")
	consul := flag.String("consul", "", "the program; optional")
	runs := flag.Int("runs", 3, "how often each program is measured")
	only := flag.String("only", "", "a word in the names of the rows to measure")
	flag.Parse()
	var programs []program
	header := "| work |"
	for path := range strings.SplitSeq(*quorate, ",") {
		programs, header = append(programs, agent{path}), header+" "+path+" |"
	}
	programs, header = append(programs, etcdServer{*etcd}), header+" etcd |"
	if *consul != "" {
		programs, header = append(programs, agent{*consul}), header+" Consul |"
	}
	rows = slices.DeleteFunc(rows, func(it row) bool { return !strings.Contains(it.name, *only) })
	figures := map[[2]int][]float64{}
	for run := range *runs {
		for p, program := range programs {
			log.Printf("run %d of %d: %v", run+1, *runs, program)
			c := start(program)
			stopCompany := c.startCompany()
			for r, row := range rows {
				figures[[2]int{r, p}] = append(figures[[2]int{r, p}], row.measure(c))
			}
			stopCompany()
			c.stop()
		}
	}
	fmt.Printf("%s\n|---|%s\n", header, strings.Repeat("---|", len(programs)))
	for r, row := range rows {
		fmt.Printf("| %s |", row.name)
		for p := range programs {
			all := figures[[2]int{r, p}]
			fmt.Printf(" %.1f (%.1f-%.1f) |", median(all), slices.Min(all), slices.Max(all))
		}
		fmt.Println()
	}
	fmt.Printf("\nThe disk alone, for three servers: %.0f fsyncs/s\n", syncRate())
}

func key(n int) string { return fmt.Sprintf("load/%08d", n) }

func write(c client) error { return c.put(key(rand.N(keys)), fmt.Sprintf("%0100d", rand.Int())) }

func read(c client) error { return c.get(key(rand.N(keys))) }

// startCompany starts a writer and a reader with 100 requests a second each, at a server of their own.
func (c *cluster) startCompany() (stop func()) {
	var isOver atomic.Bool
	var group sync.WaitGroup
	// The watchers must not see these writes.
	writeOwnKey := func(light client) error { return light.put("company", value) }
	for _, call := range []func(client) error{writeOwnKey, read} {
		light := must(c.program.connect(c.hosts[company]))
		group.Go(func() {
			defer light.close()
			for tick := time.Tick(10 * time.Millisecond); !isOver.Load(); <-tick {
				check(call(light))
			}
		})
	}
	return func() {
		isOver.Store(true)
		group.Wait()
	}
}

// rate returns the calls per second, on the number of connections that suits the program best.
func (c *cluster) rate(server, callers int, call func(client) error) (best float64) {
	for _, connections := range c.program.connections(callers) {
		clients := make([]client, connections)
		for i := range clients {
			clients[i] = must(c.program.connect(c.hosts[server]))
			check(call(clients[i]))
		}
		var calls atomic.Int64
		var group sync.WaitGroup
		began := time.Now()
		for i := range callers {
			group.Go(func() {
				for time.Since(began) < window {
					check(call(clients[i%connections]))
					calls.Add(1)
				}
			})
		}
		group.Wait()
		best = max(best, float64(calls.Load())/time.Since(began).Seconds())
		for _, it := range clients {
			it.close()
		}
	}
	return best
}

// wakeWatchers returns the median time from sending a write until the last watcher has seen it. Each
// watcher has a connection of its own, like a separate program, and each server has a third of them.
func (c *cluster) wakeWatchers() float64 {
	writer := must(c.program.connect(c.hosts[leader]))
	defer writer.close()
	seen := make(chan struct{}, watchers)
	for i := range watchers {
		watcher := must(c.program.connect(c.hosts[i%len(c.hosts)]))
		defer watcher.close()
		check(watcher.watch(key(0), seen))
	}
	var times []float64
	for n := range 31 {
		// Blocking queries have to be sent again.
		time.Sleep(150 * time.Millisecond)
		began := time.Now()
		check(writer.put(key(0), fmt.Sprint(n)))
		for range watchers {
			<-seen
		}
		times = append(times, time.Since(began).Seconds()*1e3)
	}
	return median(times)
}

// syncRate returns how often per second this disk can sync a small write for each of three servers.
// No program can serve a single caller faster.
func syncRate() float64 {
	var syncs atomic.Int64
	var group sync.WaitGroup
	for range 3 {
		file := must(os.CreateTemp("", "sync"))
		defer os.Remove(file.Name())
		group.Go(func() {
			for began := time.Now(); time.Since(began) < 2*window; syncs.Add(1) {
				must(file.WriteAt([]byte(value), 0))
				check(syscall.Fdatasync(int(file.Fd())))
			}
		})
	}
	group.Wait()
	return float64(syncs.Load()) / 3 / (2 * window).Seconds()
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
