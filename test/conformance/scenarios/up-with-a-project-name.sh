# Options that name a service work together with -p, as in the usual line of a CI job.
# marks: quick
cat >compose.yaml <<'END'
services:
  tests: {image: "${IMAGE}", command: "sh -c 'echo tested; exit 42'"}
END
exits 42 timeout 60 compose -p "$PROJECT-b" up --exit-code-from tests
has tested timeout 60 compose -p "$PROJECT-b" up --attach tests
