# A service crashes on a bad file in its volume. It is stopped, repaired through run, and started.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  db:
    image: ${IMAGE}
    command: sh -c 'test ! -e /data/lock || { echo stale lock; exit 1; }; exec serve 5432 rows'
    restart: unless-stopped
    ports: ["0.0.0.0:${PORT1}:5432"]
    volumes: [data:/data]
volumes: {data: }
END
compose up -d
eventually is rows get "$PORT1"
inside db 'touch /data/lock'
compose restart
eventually has 'stale lock' compose logs db
compose stop
is exited state db
compose run --rm -T --entrypoint rm db /data/lock
compose start
eventually is rows get "$PORT1"
