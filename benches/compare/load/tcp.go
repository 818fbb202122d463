package main

import (
	"encoding/binary"
	"io"
	"net"
	"strconv"
	"time"
)

// The most that one system call reads or writes.
const chunkBytes = 256 << 10

// serveTCP answers each request, a number of four bytes, with that many bytes.
func serveTCP(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	chunk := randomBytes(chunkBytes)
	for {
		socket, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer socket.Close()
			var size uint32
			for binary.Read(socket, binary.BigEndian, &size) == nil {
				for rest := int(size); rest > 0; rest -= chunkBytes {
					if _, err := socket.Write(chunk[:min(rest, chunkBytes)]); err != nil {
						return
					}
				}
			}
		}()
	}
}

// Fetcher asks serveTCP for bytes. It reuses its buffer.
type Fetcher struct{ buffer []byte }

func (f *Fetcher) fetch(socket net.Conn, path string) (int, error) {
	size, err := strconv.Atoi(path)
	if err != nil {
		return 0, err
	}
	if len(f.buffer) < min(size, chunkBytes) {
		f.buffer = make([]byte, min(size, chunkBytes))
	}
	socket.SetDeadline(time.Now().Add(timeout))
	err = binary.Write(socket, binary.BigEndian, uint32(size))
	for rest := size; rest > 0 && err == nil; rest -= chunkBytes {
		_, err = io.ReadFull(socket, f.buffer[:min(rest, chunkBytes)])
	}
	return size, err
}

// tcpClients opens one connection for each client. Its first request shows that it leads through all proxies.
func tcpClients(load *Load) Dialer {
	return func(number int) (Client, error) {
		socket, err := net.DialTimeout("tcp", cycle(load.Addresses, number), timeout)
		if err != nil {
			return nil, err
		}
		var fetcher Fetcher
		_, err = fetcher.fetch(socket, load.path(number))
		return func(n int) (int, error) { return fetcher.fetch(socket, load.path(n)) }, err
	}
}

// tcpOnceClients opens one connection for each request.
func tcpOnceClients(load *Load) Dialer {
	return func(number int) (Client, error) {
		var fetcher Fetcher
		return func(n int) (int, error) {
			socket, err := net.DialTimeout("tcp", cycle(load.Addresses, number), timeout)
			if err != nil {
				return 0, err
			}
			defer socket.Close()
			return fetcher.fetch(socket, load.path(n))
		}, nil
	}
}
