import { VERSION } from '../../base/version.ts'
import type { InfoSections, RespInfoSource } from '../../endpoint/resp-command.ts'
import { isErrorReply } from '../../endpoint/resp-reply.ts'
import { REDIS_VERSION } from './connection-commands.ts'
import type { RespServerCommand } from './resp-command-table.ts'

/** The sections of the reply, in the order of Redis. */
const SECTIONS = ['Server', 'Clients', 'Memory', 'Persistence', 'Stats', 'Replication', 'Keyspace']
const ALL_SECTIONS = ['default', 'all', 'everything']

/** The state of a Redis listener. */
interface ListenerStatus {
  readonly port: number
  readonly uptimeMs: number
  readonly clientCount: number
  readonly clientsMax: number
  /** The number of connections since the start. */
  readonly acceptedCount: number
}

/**
 * Returns the Redis INFO command. If a source fails, its fields are omitted, because clients such as ioredis and arq
 * send INFO when they start. Only a request that names a section with no other fields gets the error.
 */
export function infoCommand(
  statusOf: () => ListenerStatus,
  sources: readonly RespInfoSource[],
): RespServerCommand {
  return {
    name: 'INFO',
    usage: '[section] ...',
    summary: `Returns these sections, or some of them: ${SECTIONS.join(', ').toLowerCase()}`,
    requires: 'nothing',
    // The counts must include the earlier commands of a pipeline.
    isExclusive: true,
    async handle(call, client) {
      const names = Array.from({ length: call.count }, (_, index) => call.text(index).toLowerCase())
      const isAll = names.length === 0 || names.some((name) => ALL_SECTIONS.includes(name))
      const wanted = SECTIONS.filter((section) => isAll || names.includes(section.toLowerCase()))
      const parts = [listenerSections(statusOf())]
      for (const source of sources) {
        if (!source.sections.some((section) => wanted.includes(section))) continue
        const result = await source.read(client)
        if (!isErrorReply(result)) parts.push(result)
        else if (!isAll && wanted.some((section) => !(section in parts[0]!))) return result
      }
      return wanted.flatMap((section) => formatSection(section, parts)).join('\r\n')
    },
  }
}

function formatSection(section: string, parts: readonly InfoSections[]): string[] {
  if (!parts.some((part) => section in part)) return []
  const fields = parts.flatMap((part) => Object.entries(part[section] ?? {}))
  return [`# ${section}\r\n${fields.map(([name, value]) => `${name}:${value}\r\n`).join('')}`]
}

function listenerSections(status: ListenerStatus): InfoSections {
  return {
    Server: {
      redis_version: REDIS_VERSION,
      server_name: 'millrace',
      millrace_version: VERSION,
      redis_mode: 'standalone',
      tcp_port: status.port,
      uptime_in_seconds: Math.floor(status.uptimeMs / 1000),
    },
    Clients: { connected_clients: status.clientCount, maxclients: status.clientsMax },
    Memory: { maxmemory_policy: 'noeviction' },
    Persistence: { loading: 0 },
    Stats: { total_connections_received: status.acceptedCount },
    Replication: { role: 'master', connected_slaves: 0 },
  }
}
