# A secret in an included file takes its variable from the env_file of the include, unless the shell has it.
mkdir db
echo DB_PASSWORD=plum >db/settings.env
cat >compose.yaml <<'END'
include: [{path: db/compose.yaml, env_file: db/settings.env}]
END
cat >db/compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", secrets: [password]}
secrets:
  password: {environment: DB_PASSWORD}
END
is plum compose run --rm -T db cat /run/secrets/password
DB_PASSWORD=pear is pear compose run --rm -T db cat /run/secrets/password
