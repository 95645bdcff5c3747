import { ByteAccount } from '../../base/byte-account.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { Timer } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import type { HttpRequest } from '../../endpoint/http-route.ts'
import { ConnectionError } from '../../kafka-client/client-error.ts'
import { Cluster } from '../../kafka-client/cluster.ts'
import {
  Connection,
  type ConnectionOptions,
  type RoundTrip,
} from '../../kafka-client/connection/connection.ts'
import { negotiate, toVersionRanges } from '../../kafka-client/connection/version-negotiation.ts'
import { DEFAULT_RETRY_POLICY } from '../../kafka-client/retry.ts'
import { ADMIN_API_CLIENT_ID } from '../../model/broker/redrive.ts'
import { API_TABLE, PRIVATE_APIS } from '../../protocol/api.ts'
import type { AdminBackend } from './admin-backend.ts'

const RETRY_TIMEOUT_MS = { read: 3_000, change: 15_000 }
/** A response up to this size is not charged as request memory. */
const UNCHARGED_BYTES_MAX = 64 * 1024
/** How long an admin API change may keep running after its HTTP client disconnects. */
const DISCONNECTED_CHANGE_MS_MAX = 15_000
const CONNECT_TIMEOUT_MS = 2_000
/** The assumed size of a Fetch response, which cannot be charged before it has arrived. */
const FETCH_BYTES = 1024 * 1024
const FETCHING_BYTES_MAX = 4 * FETCH_BYTES

/** Keyed by user, and then by broker ID, so that a hung broker does not delay fetches from the others. */
const fetchBudgets = new WeakMap<object, Map<number, ByteBudget>>()

type Sender = Pick<HttpRequest, 'principal' | 'clientHost' | 'aborted' | 'traffic'>

/** Opens a Kafka client that acts as the sender of `request`, until the response ends (ADR 57). */
export async function openCallerCluster(
  backend: AdminBackend,
  request: Sender,
  purpose: keyof typeof RETRY_TIMEOUT_MS,
  clientId: string = ADMIN_API_CLIENT_ID,
): Promise<Cluster> {
  const cluster = await Cluster.open({
    bootstrap: [{ host: `broker ${backend.nodeId}`, port: 0 }],
    environment: backend.environment,
    clientId,
    retry: { ...DEFAULT_RETRY_POLICY, timeoutMs: RETRY_TIMEOUT_MS[purpose] },
    connect: (options, nodeId = backend.nodeId) => connect(backend, request, options, nodeId),
  })
  if (request.aborted.aborted) cluster.close()
  else request.aborted.addEventListener('abort', () => cluster.close(), { once: true })
  return cluster
}

/**
 * Runs a change as the sender of `request`, and lets it finish if the sender disconnects. Stopping between two
 * Kafka requests could leave a transaction open, or a change half applied or not audited.
 */
export async function runChange<Result>(
  backend: AdminBackend,
  request: Sender,
  change: (cluster: Cluster) => Result | Promise<Result>,
): Promise<Result> {
  const done = new AbortController()
  let timer: Timer | undefined
  const onDisconnect = () => {
    timer = backend.environment.setTimer(DISCONNECTED_CHANGE_MS_MAX, () => done.abort())
  }
  if (request.aborted.aborted) onDisconnect()
  else request.aborted.addEventListener('abort', onDisconnect)
  try {
    return await change(await openCallerCluster(backend, { ...request, aborted: done.signal }, 'change'))
  } finally {
    request.aborted.removeEventListener('abort', onDisconnect)
    timer?.cancel()
    done.abort()
  }
}

function fetchBudgetOf(user: object, nodeId: number): ByteBudget {
  const budgets = getOrCreate(fetchBudgets, user, () => new Map())
  return getOrCreate(budgets, nodeId, () => new ByteBudget(FETCHING_BYTES_MAX))
}

async function connect(
  backend: AdminBackend,
  request: Sender,
  options: ConnectionOptions,
  nodeId: number,
): Promise<Connection> {
  const memory = request.traffic?.memory
  // The handler is assumed to retain the latest response of each connection.
  const retained = new ByteAccount(Number.POSITIVE_INFINITY, memory)
  const roundTrip: RoundTrip = async (frame, aborted) => {
    aborted.throwIfAborted()
    if (request.principal.isRevoked?.() === true) throw new Error('the credentials expired or were revoked')
    const response = await backend.send(nodeId, request, frame, aborted)
    aborted.throwIfAborted()
    retained.clear()
    if (memory !== undefined && response.length > UNCHARGED_BYTES_MAX) {
      if (!memory.fits(1)) throw new Error("the user's requests reached their memory limit: retry shortly")
      retained.add(response.length)
    }
    // A local request may involve no I/O, so a series of them would otherwise block the event loop.
    await (request.traffic === undefined
      ? sleep(backend.environment, 0)
      : request.traffic.nextSlice(response.length))
    return response
  }
  const fetching = fetchBudgetOf(request.traffic ?? request, nodeId)
  const limitedRoundTrip: RoundTrip = (frame, aborted) =>
    frame.readInt16BE() === API_TABLE.Fetch.key
      ? fetching.run(FETCH_BYTES, () => roundTrip(frame, aborted))
      : roundTrip(frame, aborted)
  const connection = Connection.over(limitedRoundTrip, options)
  connection.onClose(() => retained.clear())
  if (nodeId === backend.nodeId) {
    connection.setVersions(toVersionRanges({ apiKeys: [...backend.apiKeys, ...PRIVATE_APIS] }))
    return connection
  }
  // The other broker may run another release. The request also detects a hung broker before a change is sent.
  const timer = backend.environment.setTimer(CONNECT_TIMEOUT_MS, () => connection.close())
  try {
    await negotiate(connection)
    return connection
  } catch (cause) {
    connection.close()
    throw new ConnectionError(options.address, `broker ${nodeId} is unreachable`, { sent: false, cause })
  } finally {
    timer.cancel()
  }
}
