package main

import (
	"net"
	"syscall"
	"time"
)

// Chunks that one direction of a connection can have on its way.
const chunksInFlight = 1024

type chunk struct {
	due  time.Time
	data []byte
}

// serveDelay passes each connection to front on to back, from the address source, and delays both directions.
func serveDelay(delay time.Duration, front, back, source string) error {
	listener, err := net.Listen("tcp", front)
	if err != nil {
		return err
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}
	for {
		near, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			far, err := dialer.Dial("tcp", back)
			if err != nil {
				near.Close()
				return
			}
			go copyLate(far, near, delay)
			copyLate(near, far, delay)
		}()
	}
}

// copyLate reads on while earlier bytes are under way. Otherwise their delays would add up.
func copyLate(to, from net.Conn, delay time.Duration) {
	chunks := make(chan chunk, chunksInFlight)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 1<<16)
		for {
			count, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{time.Now().Add(delay), append([]byte(nil), buffer[:count]...)}
		}
	}()
	defer to.Close()
	for next := range chunks {
		// Go's own timers are late by up to a millisecond.
		for left := time.Until(next.due); left > 0; left = time.Until(next.due) {
			pause := syscall.NsecToTimespec(int64(left))
			syscall.Nanosleep(&pause, nil)
		}
		if _, err := to.Write(next.data); err != nil {
			from.Close()
		}
	}
}
