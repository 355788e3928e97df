package e2e

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// crmFile has a database with a WAL archive and an anonymous volume, and a worker that sends mail from its start to its end.
const crmFile = `name: crm
services:
  db:
    image: cluster/postgres
    command: [postgres, --archive_mode=on, "--archive_command=echo %f | busybox nc 10.99.0.2 873", --wal_retrieve_retry_interval=500]
    environment: {POSTGRES_PASSWORD: pw}
    healthcheck: {test: pg_isready -h 127.0.0.1}
  worker:
    image: cluster/sqlite
    command:
      - sh
      - -c
      - |
        send() { printf '%s\r\n' 'HELO crm' 'MAIL FROM:<>' 'RCPT TO:<you>' DATA hello . QUIT | busybox nc 10.99.0.2 25; }
        trap 'send; exit' TERM
        while :; do send; sleep 0.1; done
  site:
    image: cluster/sqlite
    command: httpd -f -p 8080
    init: true
    ports: ["8081:8080"]
    extra_hosts: ["host.docker.internal:host-gateway"]
`

// countCallers counts the connections to an address, each of which gets the answer.
func (h *host) countCallers(addr, answer string) *atomic.Int64 {
	ln := h.listen(addr)
	h.t.Cleanup(func() { ln.Close() })

	var count atomic.Int64
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			count.Add(1)
			_ = c.SetDeadline(time.Now().Add(time.Second))
			_, _ = io.WriteString(c, answer)
			_, _ = io.Copy(io.Discard, c)
			c.Close()
		}
	}()
	return &count
}

// forksReachNobody stops the parent's clients before it forks, so that any later connection is a fork's.
func (h *host) forksReachNobody(outside *host, running *proc) {
	mails := outside.countCallers(":25", "220 hello\r\n250 ok\r\n250 ok\r\n250 ok\r\n354 go on\r\n250 ok\r\n221 bye\r\n")
	segments := outside.countCallers(":873", "")
	dir := h.folder("crm", map[string]string{"compose.yaml": crmFile, "passphrase": "a long enough passphrase"})
	sh := func(text string) string {
		h.t.Helper()
		return h.script(dir, `sql() { ltc exec db.$1 -- psql -U postgres -qAtc "$2"; }
			await() { until eval "$1" | grep -q "$2"; do sleep 0.3; done; }
			`+text)
	}

	sh(`ltc create db.erp cluster/postgres -m 0 -e POSTGRES_PASSWORD=pw -T 0.0.0.0:5432 -- docker-entrypoint.sh --wal_level=logical
		ltc compose up -d --wait
		sql erp 'CREATE TABLE orders AS SELECT 1 AS n; CREATE PUBLICATION orders FOR ALL TABLES'
		sql crm 'CREATE TABLE orders (n int)'
		sql crm "CREATE SUBSCRIPTION orders CONNECTION 'host=10.99.0.1 password=pw' PUBLICATION orders"
		await "sql crm 'SELECT srsubstate FROM pg_subscription_rel'" '[rs]'
		ltc compose stop db worker
		sql erp 'INSERT INTO orders VALUES (2)'
		ltc backup --passphrase-file passphrase saved`)
	if m, s := mails.Swap(0), segments.Swap(0); m == 0 || s == 0 {
		h.t.Fatalf("the parent has sent %d mails and %d segments", m, s)
	}

	sh(`for fork in staging lost; do ltc fork crm $fork; ltc start db.$fork; ltc start worker.$fork; done
		sql staging 'INSERT INTO orders VALUES (100); SELECT pg_switch_wal()'
		await 'ltc logs --tail all worker.staging' 'Connection refused'
		await 'ltc logs --tail all db.staging' 'archive command failed'
		await 'ltc logs --tail all db.staging' 'could not connect to the publisher'`)
	h.onlyTheParentReachesItself()

	h.ltc("update", "--project", "staging", "--sleep-after", "1s")
	h.asleep("db.staging")
	has(h.t, sh("sql staging 'SELECT sum(n) FROM orders'; ltc fork remove staging --force"), "101")

	running.stop() // the restored brain has never heard of the other fork
	sh("ltc brain restore --force --passphrase-file passphrase saved")
	h.up()
	has(h.t, sh("! ltc cluster adopt site.lost"), "belongs to a fork")
	if code, body, _ := h.get("site-lost."+domain, "/etc/passwd"); code == 200 {
		h.t.Errorf("a stray answers without a password: %s", body)
	}

	h.ltc("cluster", "adopt", "--discard", "--yes")
	eventually(h.t, time.Minute, "the strays stop", func() string { return either(len(query[[]any](h, "/strays")) == 0, "some run") })
	if m, s := mails.Load(), segments.Load(); m+s > 0 {
		h.t.Errorf("the forks have sent %d mails and %d segments", m, s)
	}
	sh(`ltc start db.crm; await "sql crm 'SELECT sum(n) FROM orders'" '^3$'`) // no fork has taken the second order
}

func (h *host) onlyTheParentReachesItself() {
	site := h.status("site.crm")
	for _, to := range []string{
		"site-crm." + domain + " 80", h.addr + " 80", h.addr + " 8081", "host.docker.internal 80",
		"site.crm.lattice.internal 8080", fmt.Sprint(site.App.Address, " 8080"), site.Instances[0].IP + " 8080",
	} {
		for project, want := range map[string]bool{"crm": true, "staging": false} {
			code, _, errs := h.lattice("exec", "site."+project, "--", "sh", "-c", "busybox nc "+to+" -e sleep 0")
			if (code == 0) != want {
				h.t.Errorf("%s connects to %s: exit code %d: %s", project, to, code, errs)
			}
		}
	}

	_, out, _ := h.lattice("exec", "site.staging", "--", "busybox", "nslookup", "example.com")
	has(h.t, out, "REFUSED")
}
