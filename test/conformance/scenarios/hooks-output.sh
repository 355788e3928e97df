# In the foreground, up shows what hooks print.
cat >compose.yaml <<'END'
services:
  web:
    image: "${IMAGE}"
    post_start: [{command: echo welcome}]
    pre_stop: [{command: "sh -c 'echo farewell; echo complaint >&2'"}]
  tests: {image: "${IMAGE}", command: "true", depends_on: [web]}
END
timeout 60 compose up --exit-code-from tests >out 2>err
has 'web-1 -> +\| welcome' cat out
has 'web-1 -> +\| farewell' cat out
has 'web-1 -> +\| complaint' cat out
lacks 'not arrived' cat err
