// Command deploy runs a deploy command while requesting a page 100 times a second. It prints, as JSON, how long the
// page took to show the new text, and how many requests failed. deploy.sh calls this command.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"
)

const (
	interval  = 10 * time.Millisecond
	afterward = 2 * time.Second // requests go on, to see the old version stop
	patience  = 5 * time.Minute
)

type result struct {
	Name      string `json:"name"`
	AnswerMS  int64  `json:"answer_ms"`
	CommandMS int64  `json:"command_ms"`
	Requests  int    `json:"requests"`
	Failed    int    `json:"failed"`
}

func main() {
	name := flag.String("name", "", "what the result is called")
	url := flag.String("url", "", "the page")
	host := flag.String("host", "", "the Host header, if it isn't the URL's")
	want := flag.String("want", "", "the page's new text")
	flag.Parse()
	r, err := measure(*url, *host, *want, exec.Command(flag.Arg(0), flag.Args()[1:]...))
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", *name, err)
		os.Exit(1)
	}

	r.Name = *name
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", *name, err)
		os.Exit(1)
	}
}

func measure(url, host, want string, cmd *exec.Cmd) (r result, err error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return r, err
	}

	request.Host = host
	request.Close = true
	began := time.Now()
	ended := make(chan error, 1)

	go func() {
		out, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w:\n%s", err, out)
		}
		ended <- err
	}()

	for time.Since(began) < patience {
		select {
		case err := <-ended:
			if err != nil {
				return r, err
			}
			r.CommandMS = time.Since(began).Milliseconds()
		case <-time.After(interval):
		}

		r.Requests++
		switch text, ok := get(request); {
		case !ok:
			r.Failed++
		case text == want && r.AnswerMS == 0:
			r.AnswerMS = time.Since(began).Milliseconds()
		}
		if r.AnswerMS > 0 && r.CommandMS > 0 && (time.Since(began)-afterward).Milliseconds() > max(r.AnswerMS, r.CommandMS) {
			return r, nil
		}
	}

	return r, fmt.Errorf("not done after %v: %+v", patience, r)
}

// get gives up after 250 ms without a connection. Otherwise a packet that is lost while Docker replaces its container would count
// as a second of Docker's time.
func get(request *http.Request) (text string, ok bool) {
	dialer := net.Dialer{Timeout: 250 * time.Millisecond}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dialer.DialContext}}
	response, err := client.Do(request)
	if err != nil {
		return "", false
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return strings.TrimSpace(string(body)), err == nil && response.StatusCode == http.StatusOK
}
