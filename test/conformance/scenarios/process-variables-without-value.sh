# A name in environment that has no value anywhere removes the image's variable.
release web:1 one
cat >compose.yaml <<END
services:
  web: {image: "$REGISTRY/$PROJECT/web:1", environment: [VERSION]}
END
compose up -d
is unset inside web 'echo ${VERSION-unset}'
is three compose run --rm -T -e VERSION=three web sh -c 'echo $VERSION'
VERSION=two compose up -d
is two inside web 'echo $VERSION'
