# One broker has no rack. Health must name it.
begin with 4 brokers in racks a,b,c,-
