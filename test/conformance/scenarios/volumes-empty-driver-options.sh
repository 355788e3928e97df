# A volume whose driver options are all empty is an ordinary volume.
cat >compose.yaml <<'END'
services:
  web: {image: "${IMAGE}", volumes: [data:/data]}
volumes:
  data:
    driver_opts: {type: "${KIND:-}", o: "${OPTIONS:-}", device: "${SHARE:-}"}
END
compose up -d
inside web 'echo saved >/data/file'
compose down
compose up -d
is saved inside web 'cat /data/file'
