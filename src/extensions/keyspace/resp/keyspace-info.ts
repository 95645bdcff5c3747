import { withTimeout } from '../../../base/timing.ts'
import type { InfoSections, RespInfoSource, RespPeer } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, respError } from '../../../endpoint/resp-reply.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { KeyspaceRouter } from '../router/keyspace-router.ts'
import { type KeyspacePort, MACHINE_KEY } from '../state/keyspace-command.ts'

/** Some clients wait for INFO before they use a new connection. */
const LEADER_TIMEOUT_MS = 1_000
const UNAVAILABLE = respError("TRYAGAIN the keyspace's leader is unavailable, so its totals are unknown")
const DENIED = respError("NOPERM the keyspace's totals require the 'describe' permission on the cluster")

/** Returns the keyspace's part of the Redis INFO command. */
export function keyspaceInfo(port: KeyspacePort, router: KeyspaceRouter): RespInfoSource[] {
  return [
    { sections: ['Clients'], read: async () => ({ Clients: { blocked_clients: router.blockedCount } }) },
    {
      sections: ['Memory', 'Stats', 'Keyspace'],
      read: async ({ login }) =>
        // A denial is not audited, because clients such as ioredis send INFO on every connection.
        login.isVisible('describe', 'cluster', CLUSTER_RESOURCE_NAME)
          ? withTimeout(port.environment!, LEADER_TIMEOUT_MS, readTotals(port, login), UNAVAILABLE)
          : DENIED,
    },
  ]
}

async function readTotals(
  port: KeyspacePort,
  { principal }: RespPeer['login'],
): Promise<InfoSections | ErrorReply> {
  if (await port.isUnused()) return { Memory: memoryFields('used_memory', 0), Keyspace: {} }
  const size = await port.query(MACHINE_KEY, { kind: 'size' }, { principal })
  if (isRejected(size) || size.kind !== 'size') return UNAVAILABLE
  const databases = size.databases.map(({ database, keyCount, expiringCount }) => [
    `db${database}`,
    `keys=${keyCount},expires=${expiringCount}`,
  ])
  return {
    Memory: { ...memoryFields('used_memory', size.bytes), ...memoryFields('maxmemory', size.bytesMax) },
    Stats: { total_commands_processed: size.commandCount, expired_keys: size.expiredCount, evicted_keys: 0 },
    Keyspace: Object.fromEntries(databases),
  }
}

/** Returns a size in bytes and in Redis's notation, such as `1.50M`. */
function memoryFields(name: string, bytes: number): InfoSections[string] {
  const exponent = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  const human = `${(bytes / 1024 ** exponent).toFixed(exponent === 0 ? 0 : 2)}${'BKMGT'[exponent]}`
  return { [name]: bytes, [`${name}_human`]: human }
}
