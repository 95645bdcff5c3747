import type { Timer } from '../../../base/environment.ts'
import { sleep, withTimeout } from '../../../base/timing.ts'
import { type ByteString, encodeReply } from '../../../endpoint/resp-reply.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { parsePop, parseTimeoutMs } from '../commands/blocking-pops.ts'
import { type Args, type KeyspacePort, MACHINE_KEY, type Request } from '../state/keyspace-command.ts'
import { BLOCKED, LEASE_POLL_MS } from './messages.ts'

/** A leader behind a network partition never responds. */
const POLL_TIMEOUT_MS = LEASE_POLL_MS + 2_000
const RETRY_MS = 20
const BLOCKED_REPLY = encodeReply(BLOCKED, false)
/** The start of a reply with a key and an element. A move has another reply, and is not undone. */
const POPPED = /^\*[23]\r\n/

type Submit = (request: Request, respond: (encoded: ByteString) => void) => void

/** How the requests of one blocked client reach the leader. */
interface Route {
  /** Runs a request after the earlier requests of the connection. */
  readonly submit: Submit
  /** Runs a request as the client's user, even if the connection is closed. */
  readonly cleanUp: Submit
}

interface Client extends Route {
  readonly id: number
  readonly args: Args
  readonly respond: (encoded: ByteString) => void
  timer: Timer | null
  mayBlock: boolean
  /** Whether the leader has confirmed the waiter. */
  isBlocked: boolean
  isInFlight: boolean
  /** Whether to repeat the request, because the reply in flight may be out of date. */
  isDue: boolean
  isInterrupted: boolean
  isGone: boolean
}

/**
 * The clients of this broker that are in a blocking command. While there are any, one long poll renews the broker's
 * lease and learns which of them have an element to claim.
 */
export class BlockedClients {
  /** The number of clients that the leader has confirmed as waiters. */
  count = 0
  readonly #port: KeyspacePort
  readonly #sender: string
  readonly #submitAsBroker: Submit
  readonly #clients = new Map<number, Client>()
  #nextId = 0
  #leaseId = ''
  #isPolling = false

  constructor(port: KeyspacePort, sender: string, submitAsBroker: Submit) {
    this.#port = port
    this.#sender = sender
    this.#submitAsBroker = submitAsBroker
  }

  /**
   * Runs a blocking command. Returns a function that ends the wait with an empty reply. If a claim is in flight,
   * its element is still delivered, or pushed back if `isGone` is true. A move cannot be undone, so it ends like a
   * timeout unless the client is gone.
   */
  start(args: Args, route: Route, respond: Client['respond']): (isGone: boolean) => void {
    const client: Client = {
      ...route,
      id: this.#nextId++,
      args,
      respond,
      timer: null,
      mayBlock: true,
      isBlocked: false,
      isInFlight: false,
      isDue: false,
      isInterrupted: false,
      isGone: false,
    }
    this.#clients.set(client.id, client)
    // The leader rejects an invalid timeout.
    const timeoutMs = parseTimeoutMs(args.at(-1)!) ?? 0
    if (timeoutMs > 0)
      client.timer = this.#port.environment!.setTimer(timeoutMs, () => {
        client.mayBlock = false
        this.#send(client)
      })
    this.#send(client)
    return (isGone) => {
      client.mayBlock = false
      client.isInterrupted = true
      client.isGone ||= isGone
      if (this.#clients.has(client.id)) this.#send(client)
    }
  }

  #send(client: Client): void {
    client.isDue = client.isInFlight
    if (client.isInFlight) return
    client.isInFlight = true
    const { id, args, mayBlock } = client
    const sender = this.#sender
    if (client.isGone || (client.isInterrupted && parsePop(args).destination === undefined))
      client.cleanUp({ kind: 'cancel-wait', sender, id }, () => this.#finish(client, ''))
    else client.submit({ kind: 'wait', sender, id, args, mayBlock }, (reply) => this.#onReply(client, reply))
  }

  #onReply(client: Client, reply: ByteString): void {
    if (reply === BLOCKED_REPLY) {
      client.isInFlight = false
      if (!client.isBlocked) this.count++
      client.isBlocked = true
      if (client.isDue) this.#send(client)
      if (!this.#isPolling) void this.#poll()
    } else if (client.isGone && POPPED.test(reply))
      client.cleanUp(pushBack(client.args, reply), () => this.#finish(client, ''))
    else {
      // After an error, such as NOPERM, the waiter may still exist.
      if (reply[0] === '-')
        client.cleanUp({ kind: 'cancel-wait', sender: this.#sender, id: client.id }, () => {})
      this.#finish(client, reply)
    }
  }

  #finish(client: Client, reply: ByteString): void {
    this.#clients.delete(client.id)
    client.timer?.cancel()
    if (client.isBlocked) this.count--
    client.respond(reply)
  }

  async #poll(): Promise<void> {
    const environment = this.#port.environment!
    const sender = this.#sender
    this.#isPolling = true
    while (this.#clients.size > 0) {
      const poll = this.#port.submit(MACHINE_KEY, { kind: 'lease-poll', sender, leaseId: this.#leaseId })
      const result = await withTimeout(environment, POLL_TIMEOUT_MS, poll, null)
      if (result === null || isRejected(result) || result.kind !== 'lease') {
        await sleep(environment, RETRY_MS)
        continue
      }
      const ids = result.leaseId === this.#leaseId ? [] : this.#clients.keys()
      this.#leaseId = result.leaseId
      for (const id of new Set([...ids, ...result.reservedIds])) {
        const client = this.#clients.get(id)
        // An unknown waiter is left over from a cancellation that failed.
        if (client === undefined) this.#submitAsBroker({ kind: 'cancel-wait', sender, id }, () => {})
        else this.#send(client)
      }
    }
    this.#isPolling = false
  }
}

/** Returns the command that undoes a pop, given its encoded reply. */
function pushBack(args: Args, reply: ByteString): Args {
  const items: ByteString[] = []
  for (let start = reply.indexOf('\n') + 1; start < reply.length; ) {
    const next = reply.indexOf('\n', start) + 1
    const line = reply.slice(start + 1, next - 2)
    // In RESP3, a score is one line.
    const isBulk = reply[start] === '$'
    items.push(isBulk ? reply.slice(next, next + Number(line)) : line)
    start = isBulk ? next + Number(line) + 2 : next
  }
  const [key, item, score] = items as [ByteString, ByteString, ByteString?]
  if (score !== undefined) return ['zadd', key, 'nx', score, item]
  return [parsePop(args).isLeft ? 'lpush' : 'rpush', key, item]
}
