package main

import (
	"flag"
	"os"
	"strings"

	"github.com/miekg/dns"
)

// dnsCommand answers for the names in a file of lines such as "printer.home 192.168.1.40".
func dnsCommand(f *flag.FlagSet) func() error {
	config := f.String("config", "/etc/dnsd.conf", "")
	return func() error {
		b, err := os.ReadFile(*config)
		if err != nil {
			return err
		}

		addresses := map[string]string{}
		for line := range strings.Lines(string(b)) {
			if name, address, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
				addresses[dns.Fqdn(name)] = address
			}
		}

		answer := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			m := new(dns.Msg).SetReply(q)
			for _, question := range q.Question {
				if address := addresses[question.Name]; address != "" {
					if record, err := dns.NewRR(question.Name + " 60 IN A " + address); err == nil {
						m.Answer = append(m.Answer, record)
					}
				}
			}
			_ = w.WriteMsg(m)
		})

		ended := make(chan error)
		for _, network := range []string{"udp", "tcp"} {
			go func() { ended <- (&dns.Server{Addr: ":53", Net: network, Handler: answer}).ListenAndServe() }()
		}
		return <-ended
	}
}
