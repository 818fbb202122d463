package main

import (
	"bytes"
	"net"
)

// httpClients opens one connection for each client.
func httpClients(load *Load) Dialer {
	expected := []byte(load.Expect)
	return func(number int) (Client, error) {
		connection := &Connection{address: cycle(load.Addresses, number), source: net.ParseIP(load.Source)}
		return func(n int) (int, error) {
			err := connection.call(load.Method, load.path(n), cycle(load.Tokens, n), load.body(n), timeout)
			if err == nil && !bytes.Contains(connection.body, expected) {
				err = refuse("unexpected answer", connection.body)
			}
			return len(connection.body), err
		}, connection.dial()
	}
}
