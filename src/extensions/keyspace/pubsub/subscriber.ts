import { sumBy } from '../../../base/collections.ts'
import type { RespPeer } from '../../../endpoint/resp-command.ts'
import {
  type ByteString,
  type ErrorReply,
  encodeReply,
  type Reply,
  respError,
  textOf,
} from '../../../endpoint/resp-reply.ts'
import type { HubPool } from './hub-pool.ts'
import type { Delivery, Selector, SelectorKind } from './messages.ts'
import type { Receiver, SubscriptionHub } from './subscription-hub.ts'

const SUBSCRIPTIONS_MAX = 4_096
const NAME_BYTES_MAX = 1_024
const SUBSCRIPTION_OVERHEAD_BYTES = 128

/** The subscriptions of one connection. Its commands must not overlap: see `RespCommand.isExclusive`. */
export class Subscriber implements Receiver {
  readonly #hubs: HubPool
  readonly #peer: RespPeer
  readonly #selectors = new Set<Selector>()
  /** Chosen with the first subscription. The user is charged for all further ones, even after AUTH. */
  #hub!: SubscriptionHub
  #user = ''

  constructor(hubs: HubPool, peer: RespPeer) {
    this.#hubs = hubs
    this.#peer = peer
  }

  get count(): number {
    return this.#selectors.size
  }

  /** Subscribes to all names and replies later, or subscribes to none and returns an error. */
  subscribe(kind: SelectorKind, names: readonly ByteString[]): ErrorReply | undefined {
    if (names.some(({ length }) => length > NAME_BYTES_MAX))
      return respError(`ERR channel or pattern too long: the maximum is ${NAME_BYTES_MAX} bytes`)
    const added = [...new Set(names)].map((name) => kind + name).filter((each) => !this.#selectors.has(each))
    if (this.count + added.length > SUBSCRIPTIONS_MAX)
      return respError(`ERR too many subscriptions: the maximum is ${SUBSCRIPTIONS_MAX} per connection`)
    const bytes = sumBy(added, bytesOf)
    const memoryError = this.#peer.reserve(bytes)
    if (memoryError !== null) return memoryError
    if (this.count === 0) {
      this.#user = this.#peer.login.principal.name
      this.#hub = this.#hubs.hubOf(this.#user)
    }
    const error = this.#hub.add(this.#user, added)
    if (error !== null) {
      this.#peer.release(bytes)
      return respError(error)
    }
    const type = kind === 'p' ? 'psubscribe' : 'subscribe'
    return this.#confirm(
      added,
      names.map((name) => [type, name, this.#selectors.add(kind + name).size]),
    )
  }

  /** Unsubscribes from the names, or from everything of this kind if there are none. Replies later. */
  unsubscribe(kind: SelectorKind, names: readonly ByteString[]): undefined {
    const type = kind === 'p' ? 'punsubscribe' : 'unsubscribe'
    const selectors =
      names.length > 0
        ? names.map((name) => kind + name)
        : [...this.#selectors].filter((each) => each[0] === kind)
    const removed: Selector[] = []
    const replies = selectors.map((selector) => {
      if (this.#remove(selector)) removed.push(selector)
      return [type, selector.slice(1), this.count]
    })
    return this.#confirm(removed, replies.length > 0 ? replies : [[type, null, this.count]])
  }

  /** Ends all subscriptions without a reply. Calls `done` when PUBLISH no longer counts them. */
  clear(done?: () => void): void {
    for (const selector of this.#selectors) {
      this.#remove(selector)
      this.#hub.setReceiving(selector, this, false)
    }
    this.#hub.sync(done)
  }

  /** Checks ACLs for each message, because they can change, and because a pattern can match a denied channel. */
  receive([selector, channel, message]: Delivery): void {
    const name = selector.slice(1)
    if (!this.#mayRead(name)) this.#peer.disconnect('subscriber lost the permission to read its channel')
    else if (selector[0] === 'c') this.#peer.push(this.#encode(['message', channel, message]))
    else if (this.#mayRead(channel)) this.#peer.push(this.#encode(['pmessage', name, channel, message]))
  }

  onLoss(reason: string): void {
    this.#peer.disconnect(reason)
  }

  #mayRead(name: ByteString): boolean {
    return this.#peer.login.isVisible('read', 'channel', textOf(name))
  }

  #remove(selector: Selector): boolean {
    if (!this.#selectors.delete(selector)) return false
    this.#hub.remove(this.#user, selector)
    this.#peer.release(bytesOf(selector))
    return true
  }

  #confirm(changed: readonly Selector[], replies: readonly Reply[]): undefined {
    const encoded = replies.map((reply) => this.#encode(reply)).join('')
    const respond = this.#peer.replyLater(encoded.length)
    const done = (isConfirmed: boolean): void => {
      if (!isConfirmed)
        this.#peer.disconnect('failed to change a subscription because the keyspace has no leader')
      for (const selector of changed) this.#hub.setReceiving(selector, this, this.#selectors.has(selector))
      respond(encoded)
    }
    if (changed.length === 0 && this.count === 0) done(true)
    else this.#hub.sync(done)
    return undefined
  }

  #encode(items: Reply): ByteString {
    return this.#peer.protocol === 3 ? `>${encodeReply(items, true).slice(1)}` : encodeReply(items, false)
  }
}

function bytesOf(selector: Selector): number {
  return selector.length + SUBSCRIPTION_OVERHEAD_BYTES
}
