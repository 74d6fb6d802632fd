# A mock gives all instances of a data source the same values, but the subnets must be in three zones.

data "aws_subnet" "given" {
  availability_zone = "eu-west-1${["a", "b", "c"][count.index]}"
}
