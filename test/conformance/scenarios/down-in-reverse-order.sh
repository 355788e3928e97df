# down stops a service before those that it depends on, so that it can save its work.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", command: serve 80 saved}
  app:
    image: ${IMAGE}
    command: [sh, -c, 'trap "sleep 0.5; wget -qO /data/result db; exit" TERM; touch /ready; sleep 999 & wait']
    stop_grace_period: 2m
    volumes: [data:/data]
    depends_on: [db]
volumes: {data: }
END
compose up -d
eventually inside app 'ls /ready && wget -qO- db'
compose down
compose up -d
is saved inside app 'cat /data/result'
timeout 60 compose down -t 0
