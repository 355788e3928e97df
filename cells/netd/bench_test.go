package main

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// BenchmarkLookup asks for the address of an app from a container.
func BenchmarkLookup(b *testing.B) {
	cell := newMachine(b, "")
	cell.start(twoProjects())
	box := cell.addContainer("10.210.1.2")
	conn, err := box.dial("udp", "169.254.1.1:53", time.Second)
	check(b, err)
	defer conn.Close()

	for b.Loop() {
		_, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion("db.", dns.TypeA), &dns.Conn{Conn: conn})
		check(b, err)
	}
}

// BenchmarkTunnel sends data from a container to one on another cell.
func BenchmarkTunnel(b *testing.B) {
	sites := newSites(b, 2)
	var ln net.Listener
	var err error
	sites[1].box.do(func() { ln, err = net.Listen("tcp", sites[1].ip+":7") })
	check(b, err)
	defer ln.Close()

	done := make(chan error)
	go func() {
		c, err := ln.Accept()
		if err == nil {
			_, err = io.Copy(io.Discard, c)
		}
		done <- err
	}()

	conn, err := sites[0].box.dial("tcp", ln.Addr().String(), 5*time.Second)
	check(b, err)
	data := make([]byte, 1<<20)
	b.SetBytes(int64(len(data)))
	for b.Loop() {
		_, err := conn.Write(data)
		check(b, err)
	}
	conn.Close()
	check(b, <-done)
}
