# up --watch doesn't lose a file that is saved while other services are still starting.
mkdir src
cat >compose.yaml <<'END'
services:
  web:
    image: "${IMAGE}"
    develop: {watch: [{action: sync, path: ./src, target: /app}]}
  db:
    image: "${IMAGE}"
    healthcheck: {test: test -e /tmp/ready, interval: 1s, retries: 200}
  worker:
    image: "${IMAGE}"
    depends_on: {db: {condition: service_healthy}}
END
compose up --watch >"$SCRATCH/log" 2>&1 &
eventually is running state web
echo early >src/text
eventually inside db 'touch /tmp/ready'
eventually is early inside web 'cat /app/text'
