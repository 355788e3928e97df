# A project with copies keeps them and their data, also after down -v, until the user exports them.
mkdir data && echo seed >data/both && echo one >data/mine
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", command: idle, volumes: [./data:/data]}
END
LATTICE_DIRECTORIES=copy compose up -d
inside db 'echo rows >/data/table && echo changed >/data/both'
compose down -v
compose up -d
is rows inside db 'cat /data/table'
echo two >data/mine
compose up -d
if differs directory "From another machine, or on request, a directory is copied, and watch syncs it."; then
	test ! -e data/table
	says "ltc volume export data.$PROJECT " compose up -d --directories mount
	test ! -e data/table
	compose stop
	mv data data.old
	ltc volume export "data.$PROJECT" data
	ltc volume remove --yes "data.$PROJECT"
	compose up -d --directories mount
fi
is "rows changed two" xargs < <(cat data/table data/both data/mine)
compose down
compose up -d
inside db 'echo more >/data/table'
is more cat data/table
