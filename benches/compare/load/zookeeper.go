package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// Operations and constants of ZooKeeper's wire protocol.
const (
	opCreate      = 1
	opGetData     = 4
	opSetData     = 5
	opGetChildren = 8
	opSync        = 9
	opPing        = 11

	pingXid        = -2
	allPermissions = 31
	anyVersion     = -1
	sessionMillis  = 40_000
)

// Record is a message in ZooKeeper's encoding, Jute.
type Record []byte

func (r Record) int(value int) Record      { return binary.BigEndian.AppendUint32(r, uint32(value)) }
func (r Record) long(value uint64) Record  { return binary.BigEndian.AppendUint64(r, value) }
func (r Record) bytes(value []byte) Record { return append(r.int(len(value)), value...) }
func (r Record) text(value string) Record  { return append(r.int(len(value)), value...) }

// Session is one connection to ZooKeeper.
type Session struct {
	socket net.Conn
	reader *bufio.Reader
	xid    int
	reply  []byte
}

// zookeeperClients opens one session for each client. The methods are CREATE, PUT (setData), GET (getData), CHILDREN,
// PING, and SYNC-GET, which sends sync and getData together.
func zookeeperClients(load *Load) Dialer {
	return func(number int) (Client, error) {
		session, err := openSession(cycle(load.Addresses, number))
		return func(n int) (int, error) {
			path := load.path(n)
			switch load.Method {
			case "CREATE":
				acl := Record{}.int(1).int(allPermissions).text("world").text("anyone")
				return session.call(append(session.request(opCreate, path).bytes(load.body(n)), acl...).int(0))
			case "PUT":
				return session.call(session.request(opSetData, path).bytes(load.body(n)).int(anyVersion))
			case "SYNC-GET":
				return session.call(session.request(opSync, path), session.getData(path))
			case "CHILDREN":
				return session.call(append(session.request(opGetChildren, path), 0)) // Sets no watch.
			case "PING":
				return session.call(Record{}.int(pingXid).int(opPing))
			default:
				return session.call(session.getData(path))
			}
		}, err
	}
}

func openSession(address string) (*Session, error) {
	socket, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return nil, err
	}
	session := &Session{socket: socket, reader: bufio.NewReader(socket)}
	// Protocol version, last zxid, timeout, session and password.
	if err := session.send(Record{}.int(0).long(0).int(sessionMillis).long(0).bytes(make([]byte, 16))); err != nil {
		return nil, err
	}
	return session, session.receive()
}

func (s *Session) request(operation int, path string) Record {
	s.xid++
	return make(Record, 0, 64).int(s.xid).int(operation).text(path)
}

func (s *Session) getData(path string) Record {
	return append(s.request(opGetData, path), 0) // Sets no watch.
}

func (s *Session) call(requests ...Record) (int, error) {
	var refusal error
	err := s.send(requests...)
	for i := 0; i < len(requests) && err == nil; i++ {
		// A reply begins with xid, zxid and an error code.
		if err = s.receive(); err == nil && binary.BigEndian.Uint32(s.reply[12:]) != 0 {
			refusal = Refusal{fmt.Sprintf("code %d", int32(binary.BigEndian.Uint32(s.reply[12:]))), "from ZooKeeper"}
		}
	}
	if err != nil {
		s.socket.Close() // A late reply must not pass for that of the next request.
		return 0, err
	}
	return len(s.reply), refusal
}

func (s *Session) send(records ...Record) error {
	var frames Record
	for _, record := range records {
		frames = frames.bytes(record)
	}
	s.socket.SetDeadline(time.Now().Add(timeout))
	_, err := s.socket.Write(frames)
	return err
}

func (s *Session) receive() error {
	var length [4]byte
	if _, err := io.ReadFull(s.reader, length[:]); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(length[:]))
	if size < 16 || size > 1<<24 {
		return fmt.Errorf("a reply of %d bytes", size)
	}
	s.reply = slices.Grow(s.reply[:0], size)[:size]
	_, err := io.ReadFull(s.reader, s.reply)
	return err
}
