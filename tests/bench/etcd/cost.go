package main

import (
	"fmt"
	"os"
	"path/filepath"
)

// usage is what Linux's scheduler has counted for the threads of some processes.
type usage struct {
	cpuMicros float64
	// How often a thread was put on a core. Each hand-over to a sleeping thread counts once.
	switches float64
}

func usageOf(pids ...int) (sum usage) {
	for _, pid := range pids {
		for _, path := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))) {
			text, err := os.ReadFile(path)
			if err != nil {
				continue // The thread has ended.
			}
			var running, waiting, switches float64
			must(fmt.Sscan(string(text), &running, &waiting, &switches))
			sum.cpuMicros += running / 1e3
			sum.switches += switches
		}
	}
	return sum
}

// A sample is one measurement of a row, with the cost of each of its calls.
type sample struct {
	figure       float64
	agentCPU     float64
	switches     float64
	generatorCPU float64
}

func (c *cluster) sample(measure func(*cluster) float64) sample {
	var pids []int
	for _, process := range c.processes {
		pids = append(pids, process.Process.Pid)
	}
	c.calls.Store(0)
	agentsBefore := usageOf(pids...)
	generatorBefore := usageOf(os.Getpid())
	figure := measure(c)
	agents := usageOf(pids...)
	generator := usageOf(os.Getpid())
	calls := float64(c.calls.Load())
	return sample{
		figure:       figure,
		agentCPU:     (agents.cpuMicros - agentsBefore.cpuMicros) / calls,
		switches:     (agents.switches - agentsBefore.switches) / calls,
		generatorCPU: (generator.cpuMicros - generatorBefore.cpuMicros) / calls,
	}
}
