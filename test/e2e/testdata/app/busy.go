package main

import (
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"
)

// takeJobOnSignal declares a job that only waits, from SIGUSR1 until the process exits.
func takeJobOnSignal(job string) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	go func() {
		<-signals
		l, err := net.Listen("unix", "@supervisord-busy-"+job)
		if err != nil {
			log.Fatal(err)
		}
		_, err = l.Accept()
		log.Fatal("the job has ended: ", err)
	}()
}
