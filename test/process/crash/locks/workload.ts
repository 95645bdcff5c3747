import {
  type LockClient,
  type LockClientRequest,
  type LockClientResponse,
  LockWorkload,
} from '../../../support/checkers/lock-workload.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import type { HttpReply, SendRequest } from '../http-request.ts'
import { monotonicEpochMs, type ServiceWorkload, type ServiceWorkloadContext } from '../service-workload.ts'

const CLIENTS = 6
const PAUSE_MS_MAX = 500
/** In a long run, clients move to new locks at this interval, because the search is slow for long histories. */
const LOCK_EPOCH_MS = 60_000
const RETRY_BACKOFF_MS = 50

/** The response fields that describe holders. Each `owner` is the id of the acquire request. */
interface LockResponseBody {
  readonly type?: string
  readonly token?: number
  readonly holders?: readonly { readonly owner: string; readonly token: number }[]
}

/** Starts clients that acquire, renew and release locks. The history of each lock must be linearizable. */
export async function startLockWorkload({
  send,
  random,
  steadyPauseMs = 0,
}: Pick<ServiceWorkloadContext, 'send' | 'random' | 'steadyPauseMs'>): Promise<ServiceWorkload> {
  const users = new LockWorkload()
  let isStopped = false
  let completed = 0
  const user: LockClient = {
    random,
    sleep,
    nowMs: monotonicEpochMs,
    pause: () => sleep(RETRY_BACKOFF_MS),
    async send(request) {
      const result = await callLockRoute(send, request)
      if (result !== null) completed++
      return result
    },
  }
  const runClient = async (client: number): Promise<void> => {
    for (let number = 0; !isStopped; number++) {
      await sleep(steadyPauseMs + random() * PAUSE_MS_MAX)
      const suffix = steadyPauseMs > 0 ? `-${Math.floor(performance.now() / LOCK_EPOCH_MS)}` : ''
      await users.use(user, `${client}-${number}`, suffix)
    }
  }
  const loops = Array.from({ length: CLIENTS }, (_, client) => runClient(client))
  const abandon = (): void => {
    isStopped = true
  }
  return {
    get completed() {
      return completed
    },
    async settle() {
      abandon()
      await Promise.all(loops)
    },
    check: async () => users.violations().map((detail) => ({ rule: 'lock', detail })),
    abandon,
  }
}

/** Sends a lock request to the HTTP API. Resolves to null if it failed or had no response. */
export async function callLockRoute(
  send: SendRequest,
  request: LockClientRequest,
): Promise<LockClientResponse | null> {
  return parseLockResponse(await sendLockRequest(send, request))
}

function sendLockRequest(send: SendRequest, request: LockClientRequest): Promise<HttpReply | null> {
  const path = `locks/${request.name}`
  if (request.kind === 'acquire') {
    const { id: owner, ttlMs, waitMs } = request
    return send('PUT', path, { body: { owner, ttl_ms: ttlMs, wait_ms: Math.round(waitMs) } })
  }
  const { kind, token } = request
  if (kind === 'release') return send('DELETE', `${path}?token=${token}`)
  return send('POST', `${path}/renew`, { body: { token } })
}

function parseLockResponse(reply: HttpReply | null): LockClientResponse | null {
  if (reply === null) return null
  const { type, token, holders } = (reply.body ?? {}) as LockResponseBody
  if (reply.status === 200) return { kind: 'held', token: token! }
  if (type?.endsWith(':lock-lost') === true) return { kind: 'lost' }
  const [holder] = holders ?? []
  return holder === undefined ? null : { kind: 'busy', holder: { id: holder.owner, token: holder.token } }
}
