# A hangup ends up in the foreground, and leaves the services running.
cat >compose.yaml <<'END'
services:
  web: {image: "${IMAGE}", command: "sh -c 'echo ready; exec idle'"}
END
env --default-signal=HUP compose up >log 2>&1 &
eventually has 'web-1 +\| ready' cat log
has '^Attaching to web-1$' cat log
eventually is running state web
kill -HUP $!
fails wait $!
is running state web
