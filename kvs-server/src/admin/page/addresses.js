// Tells how clients reach this store, for the commands that the page suggests.

/** @typedef {import("./status").Status} Status */

/** @param {string} addr */
function listenerOf(addr) {
  const [, host, port] = /^(.*):(\d+)$/.exec(addr) ?? [];
  return { host, port, isOnAllAddresses: host === "0.0.0.0" || host === "[::]" };
}

/**
 * The KvsStore of this server. The operator names a store NAMESPACE/NAME, and its further shards NAME-sNUMBER.
 * @param {Status} status
 */
export function resourceOf({ addr, store, shards }) {
  const [, namespace, name] = /^([\w-]+)\/([\w-]+)$/.exec(store ?? "") ?? [];
  if (!name || !listenerOf(addr).isOnAllAddresses) return undefined;
  return { namespace, name, wholeName: shards?.number ? name.replace(/-s\d+$/, "") : name };
}

/** The address for clients, and the flags with which kvs-client connects to it. @param {Status} status */
export function serverAt(status) {
  const listener = listenerOf(status.addr);
  const resource = resourceOf(status);
  let host = listener.isOnAllAddresses ? location.hostname : listener.host;
  // The Service of a KvsStore has its name.
  if (resource) host = `${resource.name}.${resource.namespace}.svc`;
  const address = `${host}:${listener.port}`;
  const tls = status.tls ? " --tls-ca CA_FILE" : "";
  const token = status.authentication ? " --token-file TOKEN_FILE" : "";
  return { address, flags: `--addr ${address}${tls}${token}` };
}
