package main

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"lattice/test/lab"
)

const (
	dataPort  = ":5001" // discards the input, and confirms the end
	replyPort = ":5002" // sends each byte back
	exchanges = 2000
	connects  = 1000 // to each address
	lookups   = 1000
	maxWait   = 30 * time.Second
)

// A sample holds a client's measurements.
type sample struct {
	Mbit      float64
	ReplyUS   float64
	ConnectUS []float64 // by address
	LookupUS  float64   // of the first target, if that is a name
	Error     string
}

func (s sample) mbit() float64    { return s.Mbit }
func (s sample) reply() float64   { return s.ReplyUS }
func (s sample) connect() float64 { return s.ConnectUS[0] }

// serve answers clients until it is killed.
func serve() error {
	data, err := net.Listen("tcp4", dataPort)
	if err != nil {
		return err
	}

	reply, err := net.Listen("tcp4", replyPort)
	if err != nil {
		return err
	}

	go accept(reply, func(c net.Conn) { io.Copy(c, c) })
	return accept(data, func(c net.Conn) {
		buf := make([]byte, 256<<10)
		for {
			if _, err := c.Read(buf); err != nil {
				c.Write(buf[:1])
				return
			}
		}
	})
}

func accept(ln net.Listener, handle func(net.Conn)) error {
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

// measure connects to hosts on which serve runs.
func measure(hosts []string, each time.Duration) (s sample) {
	var addrs []string
	for _, h := range hosts {
		all, err := net.LookupHost(h)
		if err != nil {
			return sample{Error: err.Error()}
		}
		addrs = append(addrs, all[0])
	}

	err := errors.Join(s.send(addrs[0], each), s.exchange(addrs[0]), s.dial(addrs), s.lookUp(hosts[0]))
	if err != nil {
		s.Error = err.Error()
	}
	return s
}

func (s *sample) send(addr string, each time.Duration) error {
	c, err := dial(addr, dataPort)
	if err != nil {
		return err
	}
	defer c.Close()

	buf := make([]byte, 256<<10)
	sent := 0
	began := time.Now()
	for time.Since(began) < each {
		n, err := c.Write(buf)
		if err != nil {
			return err
		}
		sent += n
	}

	if err := c.CloseWrite(); err != nil {
		return err
	}

	_, err = c.Read(buf)
	s.Mbit = float64(sent) * 8 / 1e6 / time.Since(began).Seconds()
	return err
}

func (s *sample) exchange(addr string) error {
	c, err := dial(addr, replyPort)
	if err != nil {
		return err
	}
	defer c.Close()

	b := make([]byte, 1)
	s.ReplyUS, err = typical(exchanges, func() error {
		if _, err := c.Write(b); err != nil {
			return err
		}
		_, err := c.Read(b)
		return err
	})
	return err
}

// dial connects to all addresses in turn.
func (s *sample) dial(addrs []string) error {
	times := make([][]time.Duration, len(addrs))
	for range connects {
		for i, addr := range addrs {
			began := time.Now()
			c, err := dial(addr, replyPort)
			if err != nil {
				return err
			}
			times[i] = append(times[i], time.Since(began))
			c.SetLinger(0) // so that no port has to wait
			c.Close()
		}
	}

	for _, t := range times {
		s.ConnectUS = append(s.ConnectUS, medianUS(t))
	}
	return nil
}

func (s *sample) lookUp(host string) (err error) {
	if net.ParseIP(host) != nil {
		return nil
	}
	s.LookupUS, err = typical(lookups, func() error {
		_, err := net.DefaultResolver.LookupHost(context.Background(), host)
		return err
	})
	return err
}

func dial(addr, port string) (*net.TCPConn, error) {
	c, err := net.DialTimeout("tcp4", addr+port, maxWait)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), c.SetDeadline(time.Now().Add(maxWait))
}

// typical returns the median time that do takes, in microseconds.
func typical(n int, do func() error) (float64, error) {
	var times []time.Duration
	for range n {
		began := time.Now()
		if err := do(); err != nil {
			return 0, err
		}
		times = append(times, time.Since(began))
	}
	return medianUS(times), nil
}

func medianUS(times []time.Duration) float64 {
	return float64(lab.Median(times).Nanoseconds()) / 1000
}
