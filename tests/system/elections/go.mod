module elections

go 1.27

require examples v0.0.0

replace examples => ../../../examples/go
