# run and up only need the secrets of the services that they start.
cat >compose.yaml <<'END'
services:
  lint: {image: "${IMAGE}"}
  release: {image: "${IMAGE}", secrets: [key, token]}
secrets:
  key: {environment: RELEASE_KEY}
  token: {file: ./missing}
END
is linted compose run --rm -T lint echo linted
compose up -d lint
fails compose run --rm -T release true
