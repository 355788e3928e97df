# logs -f prints new lines, and ends when the containers have exited.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  job:
    image: "${IMAGE}"
    restart: "no"
    command: sh -c "echo first; until [ -e /tmp/go ]; do sleep 0.1; done; seq 2000; exit 4"
END
compose up -d
compose logs -f >out &
following=$!
eventually has first cat out
inside job 'touch /tmp/go' || true # the command may end with the container
wait $following
is 2001 grep -c '^job-1  | ' out
has 'job-1 exited with code 4' cat out
is 2001 grep -c . <(compose logs)
