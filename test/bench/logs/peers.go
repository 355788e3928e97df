package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"lattice/test/lab"
)

// A peer is a pair of log daemons: the sender forwards the file $INPUT by TLS, and the receiver writes the lines to
// $DIR/out. Both use large batches, and parse and add as little as possible.
type peer struct {
	name, command    string // $CONF is the configuration file
	receiver, sender string
}

const (
	rsyslogCommon = `global(workDirectory="$DIR" defaultNetstreamDriver="ossl" defaultNetstreamDriverCAFile="$DIR/cert"
	defaultNetstreamDriverCertFile="$DIR/cert" defaultNetstreamDriverKeyFile="$DIR/key" net.enableDNS="off")
template(name="raw" type="string" string="%rawmsg%\n")
`
	rsyslogQueue   = `queue.type="FixedArray" queue.size="200000" queue.dequeueBatchSize="4096"`
	syslogNGCommon = "@version: 3.38\noptions { use-dns(no); dns-cache(no); stats-freq(0); flush-lines(1000); log-fifo-size(200000); };\n"
)

var peers = []peer{{
	name:    "rsyslog",
	command: "rsyslogd -n -f $CONF -i $CONF.pid",
	receiver: rsyslogCommon + `module(load="imtcp" streamDriver.mode="1" streamDriver.authMode="anon")
input(type="imtcp" address="127.0.0.1" port="6514" supportOctetCountedFraming="off" ruleset="r")
ruleset(name="r" ` + rsyslogQueue + `) { action(type="omfile" file="$DIR/out" template="raw" ioBufferSize="256k") }`,
	sender: rsyslogCommon + `module(load="imfile")
input(type="imfile" file="$INPUT" tag="web" ruleset="r")
ruleset(name="r" ` + rsyslogQueue + `) {
	action(type="omfwd" target="127.0.0.1" port="6514" protocol="tcp" streamDriverMode="1" streamDriverAuthMode="anon" template="raw")
}`,
}, {
	name: "syslog-ng",
	command: "env LD_LIBRARY_PATH=$NG/usr/lib/syslog-ng $NG/usr/sbin/syslog-ng -F --no-caps --module-path=$NG/usr/lib/syslog-ng/3.38 " +
		"-f $CONF -p $CONF.pid -R $CONF.persist -c $CONF.ctl",
	receiver: syslogNGCommon + `log {
	source { network(ip(127.0.0.1) port(6514) transport(tls) flags(no-parse) max-connections(2) log-iw-size(200000) log-fetch-limit(1000)
		tls(key-file("$DIR/key") cert-file("$DIR/cert") peer-verify(optional-untrusted))); };
	destination { file("$DIR/out" template("$MSG\n")); }; flags(flow-control); };`,
	sender: syslogNGCommon + `log {
	source { file("$INPUT" flags(no-parse) log-iw-size(100000) log-fetch-limit(1000)); };
	destination { network("127.0.0.1" port(6514) transport(tls) template("$MSG\n")
		tls(peer-verify(optional-untrusted))); }; flags(flow-control); };`,
}}

// bestPeer returns the lines a second and core of the faster peer, as the median of three runs.
func bestPeer(h *lab.Host, dir, input string) (best float64, err error) {
	for _, p := range peers {
		rates := make([]float64, 3)
		for i := range rates {
			if rates[i], err = p.ship(h, filepath.Join(dir, p.name), input); err != nil {
				return 0, fmt.Errorf("%s: %w", p.name, err)
			}
		}
		best = max(best, printRate(p.name, rates))
	}
	return best, nil
}

func printRate(name string, rates []float64) (median float64) {
	median = lab.Quantile(rates, 0.5)
	fmt.Printf("%-9s %8.0f lines a second and core (%.0f to %.0f)\n", name, median, lab.Quantile(rates, 0), lab.Quantile(rates, 1))
	return median
}

func (p peer) ship(h *lab.Host, dir, input string) (float64, error) {
	want, err := os.Stat(input)
	if err := errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)

	if _, err := h.Output("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes",
		"-subj", "/CN=bench", "-keyout", dir+"/key", "-out", dir+"/cert"); err != nil {
		return 0, err
	}

	var pids []int
	for i, text := range []string{p.receiver, p.sender} {
		conf := fmt.Sprint(dir, "/conf", i)
		expand := strings.NewReplacer("$DIR", dir, "$INPUT", input, "$CONF", conf, "$NG", *syslogNG).Replace
		cmd := h.Command("sh", "-c", "exec "+expand(p.command))
		cmd.Stderr = os.Stderr
		if err := errors.Join(os.WriteFile(conf, []byte(expand(text)+"\n"), 0o600), cmd.Start()); err != nil {
			return 0, err
		}
		defer func() { cmd.Process.Kill(); cmd.Wait() }()

		pids = append(pids, cmd.Process.Pid)
		if err := waitUntil("it listens", func() bool { out, _ := h.Output("ss", "-Hltn", "sport = 6514"); return out != "" }); err != nil {
			return 0, err
		}
	}

	err = waitUntil("all lines have arrived", func() bool {
		got, err := os.Stat(dir + "/out")
		return err == nil && got.Size() >= want.Size()
	})
	used, cpuErr := lab.CPUTime(pids...)
	return burstLines / used.Seconds(), errors.Join(err, cpuErr)
}
