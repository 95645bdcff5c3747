import type { ConnectionInfo } from '../../net/handler.ts'

/** A broker's address in a Produce or Fetch response. */
interface NodeEndpoint {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
}

/** Returns the unfenced brokers with their addresses on the connection's listener. */
export type BrokerEndpointLookup = (connection: ConnectionInfo) => readonly NodeEndpoint[]

/**
 * Returns the addresses of the leaders in a response, so that the client can switch to them without a
 * Metadata request (KIP-951).
 */
export function leaderEndpoints(
  leaders: readonly { readonly leaderId: number }[],
  brokersFor: BrokerEndpointLookup,
  connection: ConnectionInfo,
): readonly NodeEndpoint[] {
  if (leaders.length === 0) return []
  const leaderIds = new Set(leaders.map(({ leaderId }) => leaderId))
  return brokersFor(connection).filter(({ nodeId }) => leaderIds.has(nodeId))
}
