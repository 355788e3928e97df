# up -d succeeds once the processes have started, whatever they do then. --wait wants them running and healthy.
cat >compose.yaml <<'END'
# Without a check, --wait only notices an exit within half a second, which a busy machine can miss.
x-starting: &starting {test: "false", interval: 1s, retries: 600}
services:
  fails: {image: "${IMAGE}", command: "false", healthcheck: *starting}
  ends: {image: "${IMAGE}", command: "true", healthcheck: *starting}
  typo: {image: "${IMAGE}", command: no-such-program}
  slow: {image: "${IMAGE}", healthcheck: *starting}
END
compose up -d fails ends slow
exits 1 compose up -d typo
exits 1 compose up --wait fails
exits 1 compose up --wait ends
exits 1 compose up --wait --wait-timeout 1 slow
exits 1 compose up -d --abort-on-container-exit
