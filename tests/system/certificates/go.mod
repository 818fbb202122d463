module connect

go 1.27
