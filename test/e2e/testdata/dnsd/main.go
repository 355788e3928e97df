// Command dnsd is a name server for tests: every name has the address 192.0.2.53.
package main

import (
	"log"

	"github.com/miekg/dns"
)

func main() {
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
		m := new(dns.Msg).SetReply(question)
		if q := question.Question[0]; q.Qtype == dns.TypeA {
			a, err := dns.NewRR(q.Name + " 60 IN A 192.0.2.53")
			if err != nil {
				log.Fatal(err)
			}
			m.Answer = append(m.Answer, a)
		}
		_ = w.WriteMsg(m) // the client asks again
	})
	go func() { log.Fatal((&dns.Server{Addr: ":53", Net: "tcp", Handler: answer}).ListenAndServe()) }()
	log.Fatal((&dns.Server{Addr: ":53", Net: "udp", Handler: answer}).ListenAndServe())
}
