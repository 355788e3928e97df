# up prints a service's standard error on its own, whereas logs prints both streams on standard output.
cat >compose.yaml <<'END'
services:
  job: {image: "${IMAGE}", command: "sh -c 'echo result; echo complaint >&2'"}
END
timeout 60 compose up >out 2>err
has 'job-1 +\| result' cat out
lacks complaint cat out
has 'job-1 +\| complaint' cat err
has complaint compose logs
