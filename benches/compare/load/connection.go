package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// Connection speaks HTTP/1.1 with keep-alive. It reuses its buffers and has no goroutines of its own, so that it takes
// less of the shared cores than net/http would.
type Connection struct {
	address string
	// The IP address that it comes from, or nil for any.
	source net.IP
	// Drops the bodies of responses with status 200.
	discard bool
	// When the socket was opened, until its first request.
	unusedSince time.Time
	socket      net.Conn
	reader      *bufio.Reader
	request     []byte
	// The last answer.
	status int
	index  uint64
	size   int
	body   []byte
}

// quorate closes a connection whose first request has not come after 10 s. A slow open loop leaves some unused for longer.
const unusedLife = 8 * time.Second

func (c *Connection) dial() (err error) {
	dialer := net.Dialer{Timeout: timeout}
	if c.source != nil {
		dialer.LocalAddr = &net.TCPAddr{IP: c.source}
	}
	if c.socket, err = dialer.Dial("tcp", c.address); err == nil {
		c.reader, c.unusedSince = bufio.NewReader(c.socket), time.Now()
	}
	return err
}

// call fails unless the status is 200. After a broken or closed connection, the next call opens a new one.
func (c *Connection) call(method, path, token string, body []byte, patience time.Duration) error {
	if c.socket != nil && !c.unusedSince.IsZero() && time.Since(c.unusedSince) > unusedLife {
		c.socket.Close()
		c.socket = nil
	}
	if c.socket == nil {
		if err := c.dial(); err != nil {
			return err
		}
	}
	c.unusedSince = time.Time{}
	c.socket.SetDeadline(time.Now().Add(patience))
	closes, err := false, c.send(method, path, token, body)
	if err == nil {
		closes, err = c.receive()
	}
	if err != nil || closes {
		c.socket.Close()
		c.socket = nil
	}
	if err == nil && c.status != 200 {
		return refuse("status "+strconv.Itoa(c.status), c.body)
	}
	return err
}

func (c *Connection) send(method, path, token string, body []byte) error {
	request := c.request[:0]
	for _, part := range [...]string{method, " ", path, " HTTP/1.1\r\nHost: ", c.address} {
		request = append(request, part...)
	}
	if token != "" {
		request = append(append(request, "\r\nX-Consul-Token: "...), token...)
	}
	if method != "GET" {
		request = strconv.AppendInt(append(request, "\r\nContent-Length: "...), int64(len(body)), 10)
	}
	c.request = append(append(request, "\r\n\r\n"...), body...)
	_, err := c.socket.Write(c.request)
	return err
}

// receive reads an answer, and says whether the server closes the connection after it.
func (c *Connection) receive() (closes bool, err error) {
	line, err := c.line()
	if err != nil {
		return false, err
	}
	if len(line) < len("HTTP/1.1 200") || !bytes.HasPrefix(line, []byte("HTTP/1.")) {
		return false, fmt.Errorf("not a status line: %q", line)
	}
	c.status, _ = strconv.Atoi(string(line[9:12]))
	c.body, c.size = c.body[:0], 0
	length, chunked := 0, false
	for {
		if line, err = c.line(); err != nil {
			return false, err
		} else if len(line) == 0 {
			break
		}
		name, value, _ := bytes.Cut(line, []byte(": "))
		switch {
		case equalFold(name, "Content-Length"):
			length, _ = strconv.Atoi(string(value))
		case equalFold(name, "Transfer-Encoding"):
			chunked = true
		case equalFold(name, "Connection"):
			closes = equalFold(value, "close")
		case equalFold(name, "X-Consul-Index"):
			c.index, _ = strconv.ParseUint(string(value), 10, 64)
		}
	}
	if chunked {
		return closes, c.readChunks()
	}
	return closes, c.read(length)
}

func (c *Connection) readChunks() error {
	for {
		line, err := c.line()
		if err != nil {
			return err
		}
		size, err := strconv.ParseUint(string(line), 16, 31)
		if err != nil {
			return err
		}
		if err := c.read(int(size)); err != nil {
			return err
		}
		if _, err := c.line(); err != nil || size == 0 {
			return err
		}
	}
}

func (c *Connection) read(size int) error {
	c.size += size
	if c.discard && c.status == 200 {
		return c.skip(size)
	}
	start := len(c.body)
	c.body = slices.Grow(c.body, size)[:start+size]
	_, err := io.ReadFull(c.reader, c.body[start:])
	return err
}

// Gives recvfrom a length. With MSG_TRUNC, Linux drops the data of TCP and writes nothing here.
var sink [4 << 20]byte

// skip drops bytes without copying them out of the kernel.
func (c *Connection) skip(size int) error {
	buffered, _ := c.reader.Discard(min(size, c.reader.Buffered()))
	size -= buffered
	socket, err := c.socket.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	err = socket.Read(func(descriptor uintptr) bool {
		for size > 0 {
			dropped, _, err := syscall.Recvfrom(int(descriptor), sink[:min(size, len(sink))], syscall.MSG_TRUNC)
			if dropped <= 0 {
				return err != syscall.EAGAIN
			}
			size -= dropped
		}
		return true
	})
	if err == nil && size > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (c *Connection) line() ([]byte, error) {
	line, err := c.reader.ReadSlice('\n')
	return bytes.TrimRight(line, "\r\n"), err
}

func equalFold(text []byte, wanted string) bool {
	return len(text) == len(wanted) && bytes.EqualFold(text, []byte(wanted))
}
