# shellcheck shell=bash disable=SC2154 # tests/bin/install sets the variables
# Runs the server's image, alone and from the compose files.

image=localhost/aryavarth/kvs-server:$version
step "container with a token" isolated "$(block "$install" sh "## Container" | sed 's/^docker exec/eventually &/')
  unpacked/bin/kvs-client --token-file token set kept yes
  docker stop kvs
  [ \$(docker inspect --format '{{.State.ExitCode}}' kvs) = 0 ]
  docker rm kvs
  docker run --rm --volume kvs:/data $image dump | grep kept"
step "container with neither token nor consent" isolated "
  if docker run --rm $image 2>refusal; then exit 1; fi
  grep KVS_ALLOW_UNAUTHENTICATED refusal"
step "container of another user" isolated "
  docker run --detach --name other --user 12345:0 --read-only --cap-drop all $image --allow-unauthenticated
  eventually docker exec other kvs-client check
  docker rm --force other"

# These commands wait for their input. As the first process of a container, they get only the signals that they handle.
stops() { # arguments of `docker run`
  isolated "docker run --detach --interactive --replace --name waiting $1
    sleep 1
    [ \$(docker inspect --format '{{.State.Running}}' waiting) = true ]
    docker stop --time 30 waiting
    [ \$(docker inspect --format '{{.State.ExitCode}}' waiting) != 137 ]
    docker rm waiting"
}
step "SIGTERM stops kvs-server batch" stops "--volume kvs:/data $image batch"
step "SIGTERM stops kvs-client set" stops "--entrypoint kvs-client $image set key -"

step "compose files" isolated "cd unpacked
  podman system service --time 0 \$DOCKER_HOST &
  trap \"kill \$!\" EXIT
  eventually test -S ../podman.sock
  # compose checks that the directory of the build exists, but builds nothing, because the image is loaded.
  $(block "$install" sh "## Container" 2)
  eventually bin/kvs-client check
  eventually bin/kvs-client --addr 127.0.0.1:4001 set kept yes
  docker compose --file deploy/compose-three-members.yaml kill kvs-1
  eventually bin/kvs-client --addr 127.0.0.1:4002 set later yes
  bin/kvs-client --addr 127.0.0.1:4003 exists kept
  docker compose down --volumes
  docker compose --file deploy/compose-three-members.yaml down --volumes"
