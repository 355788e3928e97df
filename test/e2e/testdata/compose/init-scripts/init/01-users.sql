SET alice admin
SET bob reader
