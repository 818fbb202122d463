package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"time"
)

var recordTypes = map[string]uint16{"A": 1, "NS": 2, "SOA": 6, "PTR": 12, "TXT": 16, "AAAA": 28, "SRV": 33, "ANY": 255}

const dnsHeaderBytes = 12

// dnsClients asks over UDP, without EDNS. The method is the record type. An answer without records is an error.
func dnsClients(load *Load) Dialer {
	return func(number int) (Client, error) {
		recordType, known := recordTypes[load.Method]
		if !known {
			return nil, fmt.Errorf("unknown record type %q", load.Method)
		}
		socket, err := net.Dial("udp", cycle(load.Addresses, number))
		answer := make([]byte, 65535)
		return func(n int) (int, error) {
			name, id := load.path(n), uint16(n)
			socket.SetDeadline(time.Now().Add(timeout))
			if _, err := socket.Write(question(id, name, recordType)); err != nil {
				return 0, err
			}
			for {
				size, err := socket.Read(answer)
				switch {
				case err != nil:
					return 0, err
				case size < dnsHeaderBytes || binary.BigEndian.Uint16(answer) != id:
					continue // A late answer to a question that has timed out.
				case answer[3]&0xf != 0:
					return 0, Refusal{fmt.Sprintf("rcode %d", answer[3]&0xf), name}
				case binary.BigEndian.Uint16(answer[6:]) == 0:
					return 0, Refusal{"no records", name}
				}
				return size, nil
			}
		}, err
	}
}

func question(id uint16, name string, recordType uint16) []byte {
	message := binary.BigEndian.AppendUint16(make([]byte, 0, 128), id)
	message = append(message, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0) // Recursion desired, and one question.
	for label := range strings.SplitSeq(name, ".") {
		message = append(append(message, byte(len(label))), label...)
	}
	return append(binary.BigEndian.AppendUint16(append(message, 0), recordType), 0, 1)
}
