# Hooks run in order, with their own user, directory and variables. A restart runs no pre_start.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  web:
    image: "${IMAGE}"
    user: "1000"
    environment: {A: service}
    command: [sh, -c, 'trap "echo term >>/data/log; exit" TERM; touch /tmp/ready; while sleep 0.1; do :; done']
    volumes: [data:/data]
    pre_start:
      - command: [sh, -c, 'echo "pre $$(id -u) $$A $$B" >>/data/log; chmod 666 /data/log']
        environment: {B: hook}
    post_start:
      - {command: [sh, -c, 'echo "post $$(id -u) $$PWD" >>/data/log'], user: root, working_dir: /tmp}
      - {command: [sh, -c, 'echo "post $$(id -u) $$A" >>/data/log'], environment: {A: own}}
    pre_stop:
      - command: [sh, -c, 'echo stop >>/data/log']
volumes: {data: }
END
log() { inside web 'cat /data/log; : >/data/log' | paste -sd ,; }
compose up -d
is 'pre 0 service hook,post 0 /tmp,post 1000 own' log
compose up -d
eventually inside web 'rm /tmp/ready'
compose restart
is 'stop,term,post 0 /tmp,post 1000 own' log
eventually inside web 'rm /tmp/ready'
compose stop
compose start
is 'stop,term,pre 0 service hook,post 0 /tmp,post 1000 own' log
