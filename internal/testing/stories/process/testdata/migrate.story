# The steps of docs/security/brokers.md secure a running cluster under load, with a kill in each. Nothing
# acknowledged is lost, and no client gets an error that it cannot retry. After each step, security status
# names the next.
give the brokers the setting "transaction.state.log.num.partitions=3"
begin with 3 brokers
create topic old with 3 partitions and 3 replicas
create topic new with 2 partitions and 3 replicas
start a load of records on old with pauses of 100ms
start a load of transactions with pauses of 100ms
expect "security status" to print "NEXT-STEP.*security init --existing"

# 1. Give the brokers certificates. While they differ, one with its file is killed, and one without.
run "security init security --existing"
shuffle brokers 1,2,3
for each broker of 1 2 3
  stop brokers $broker
  give brokers $broker only their file "millrace.yaml"
  start brokers $broker
  wait until brokers $broker are ready
  run "cluster health --exit-when-healthy"
  expect no gap above 2m

  kill brokers 2
  wait for the loads
  start brokers 2
  wait until brokers 2 are ready
  run "cluster health --exit-when-healthy"
end
expect "security status" to print "NEXT-STEP.*security enforce rpc"

# 2. Require TLS between brokers.
run "security enforce rpc -y" while a broker is killed
expect no gap above 2m
expect "security status" to print "NEXT-STEP.*security authorizer log"

# 3. Create users. The clients of app begin at the new listener.
run "profile import secure security/admin/client.yaml"
have the operator use the profile "secure"
run "user create app --new-password-file password" while a broker is killed
run "user create loads --new-password-file password" while a broker is killed
have new clients log in as "app"
start a franz-go producer on new/0
start a sdk producer on new/1
start a franz-go reader on new/1
start a franz-go consumer of new in group billing
start a sdk consumer of new in group shipping
expect no gap above 2m
expect "security status" to print "NEXT-STEP.*security authorizer log"

# 4. Move the clients, and enforce ACLs. The loads get theirs by hand, and app gets what it was seen to need.
run "security authorizer log" while a broker is killed
run "acl add loads --operation all --topic old --group load-old --topic-prefix txn- --group-prefix txn- --transactional-id *"
run "acl add loads --operation read,describe --topic *"
run "acl add loads --operation describe --cluster"
move the loads to the login of "loads"
wait for the loads
expect no gap above 2m
for each need of billing shipping (?i:write)
  expect "acl suggest" to print "millrace acl add app .*$need"
end
add the ACLs that are suggested for "app"
run "security enforce acls -y" while a broker is killed
expect "topic delete old -y" without a login to fail with "TOPIC_AUTHORIZATION_FAILED"
expect no gap above 2m
expect "security status" to print "NEXT-STEP.*out of the key listeners"

# 5. Close the old listener, with the same kills as in the first step.
shuffle brokers 1,2,3
for each broker of 1 2 3
  stop brokers $broker
  give brokers $broker only their file "millrace-final.yaml"
  start brokers $broker
  wait until brokers $broker are ready
  run "cluster health --exit-when-healthy"
  expect no gap above 2m

  kill brokers 2
  wait for the loads
  start brokers 2
  wait until brokers 2 are ready
  run "cluster health --exit-when-healthy"
end
expect "topic list" without a login to fail with "refused"
expect "security status" to print "NEXT-STEP.*none"

# With a login, the metrics are served over HTTPS.
expect the metrics of brokers 1,2,3 to show "build_info >= 3"
