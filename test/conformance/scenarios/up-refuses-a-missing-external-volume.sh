# An external volume has to exist.
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", volumes: [data:/data]}
volumes:
  data: {external: true, name: "${PROJECT}-outside"}
END
exits 1 compose up -d
