# Once a named volume has replaced an anonymous one, the container no longer has that, and down -v keeps it.
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", volumes: ["${SOURCE:-}/data"]}
volumes: {data: }
END
compose up -d
case $ENGINE in
docker) list="docker volume ls -q" && id=$(docker inspect --format '{{(index .Mounts 0).Name}}' "$PROJECT-db-1") ;;
lattice) list="ltc volumes" && id=$(ltc volumes | awk "/^db.$PROJECT/ { print \$NF }") ;;
esac
export SOURCE=data:
if differs update "A service only gets an empty volume in the place of its data with --leave-data."; then
	compose up -d --leave-data "db.$PROJECT/path_data/0"
else
	compose up -d
fi
compose down -v
has "${id:?}" $list
