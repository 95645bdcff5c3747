import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { ClientPage, ClientQuery, ConnectedClient } from '../../model/broker/broker-activity.ts'
import { BROKER_PRINCIPAL } from '../../model/security/access-control.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'

const TEXT_LENGTH_MAX = 200

/** Lists this broker's Kafka connections, except those that have yet to log in or logged in as a broker. */
export async function listClients(
  environment: Environment,
  nodeId: number,
  listeners: readonly KafkaListener[],
  { search, afterBroker, afterId, limit }: ClientQuery,
): Promise<ClientPage> {
  const timeSlice = new TimeSlice(environment)
  const nowMs = environment.monotonicMs()
  const wanted = search.toLowerCase()
  const items: ConnectedClient[] = []
  let total = 0
  for (const { info, isAuthenticated } of listeners.flatMap(({ connections }) => [...connections])) {
    if (timeSlice.isExpired) await timeSlice.next()
    if (!isAuthenticated || info.principal === BROKER_PRINCIPAL) continue
    const { id, clientHost: host, clientPort: port, listenerName: listener, clientSoftwareName: name } = info
    const user = info.principal.name.slice(0, TEXT_LENGTH_MAX)
    const clientId = (info.clientId ?? '').slice(0, TEXT_LENGTH_MAX)
    const software =
      name === 'unknown' ? '' : `${name} ${info.clientSoftwareVersion}`.slice(0, TEXT_LENGTH_MAX)
    if (![user, clientId, software, host].some((text) => text.toLowerCase().includes(wanted))) continue
    total++
    if (nodeId > afterBroker || (nodeId === afterBroker && id > afterId))
      items.push({
        id,
        user,
        clientId,
        software,
        host,
        port,
        listener,
        ageMs: Math.round(nowMs - info.connectedMs),
      })
  }
  return { total, items: items.sort((a, b) => a.id - b.id).slice(0, limit) }
}
