/** A broker and the machine that it runs on. The brokers of one host fail and restart together (ADR 93). */
export interface HostedBroker {
  readonly id: number
  /** The value of `broker.host.id`, if the broker shares its machine. Use `hostOf`. */
  readonly hostId?: string | undefined
}

/** A host ID, or the ID of a broker that has none. */
export type Host = string | number

/** Identifies the machine of a broker. A broker without a host ID counts as a machine of its own. */
export function hostOf({ id, hostId }: HostedBroker): Host {
  return hostId ?? id
}

/** Counts the machines of these brokers, which is the highest replication factor that they can provide. */
export function countHosts(brokers: readonly HostedBroker[]): number {
  return new Set(brokers.map(hostOf)).size
}

/** Returns the first of the replicas on each host, in their order. Returns `replicas` itself if none share a host. */
export function onePerHost<Replica>(
  replicas: readonly Replica[],
  hostOfReplica: (replica: Replica) => Host,
): readonly Replica[] {
  const hosts = replicas.map(hostOfReplica)
  const firsts = replicas.filter((_, position) => hosts.indexOf(hosts[position]!) === position)
  return firsts.length === replicas.length ? replicas : firsts
}
