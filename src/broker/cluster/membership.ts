import type { Environment, Timer } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import { featuresFault, OWN_FEATURES } from '../metadata/features.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { NotAMemberError } from '../metadata/not-a-member-error.ts'
import { ReleaseTooOldError } from '../metadata/release-too-old-error.ts'
import { isUuid } from '../peers/fields.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { either, listOf, objectOf, oneOf, text } from '../peers/shapes.ts'
import type { AddressBook } from './address-book.ts'
import type { Member } from './joining.ts'
import { node } from './metadata-command-shape.ts'

const REQUEST = 'membership'
const ASK_MS = 5000
const ANSWER_MS_MAX = 2000
/** So often in a row most of the others say it: one of them may be behind. */
const ROUNDS = 2
const REASON_LENGTH_MAX = 1000

/** The answer of a member about a broker. unknown: it has not loaded the metadata. replaced: another directory has the number. */
type Standing = 'member' | 'removed' | 'replaced' | 'unknown' | TooOld

/** The cluster has finalised levels that the release of the broker lacks. */
interface TooOld {
  readonly tooOld: string
}

const isTooOld = objectOf<TooOld>({ tooOld: text(REASON_LENGTH_MAX) })

interface Asked {
  readonly nodeId: number
  readonly directoryId: Uuid
  /** See PeerIdentity. */
  readonly features?: readonly string[] | undefined
}

const isAsked = objectOf<Asked>({
  nodeId: node,
  directoryId: isUuid,
  features: either(listOf(text(100), 100), oneOf(undefined)),
})

const REASONS = {
  removed: 'this broker was removed from the cluster',
  replaced: "another broker, with a different data directory, now has this broker's node id",
} as const

interface MembershipOptions extends Asked {
  readonly peers: PeerNetwork
  readonly addresses: AddressBook
  readonly environment: Environment
  /** Whether somebody is known to lead the metadata. */
  readonly isLed: () => boolean
}

/** Answers brokers that hear of no leader whether they belong to the cluster. */
export function serveMembership(peers: PeerNetwork, metadata: Pick<MetadataNode, 'image'>): void {
  peers.serveGuests(REQUEST, isAsked, async ({ nodeId, directoryId, features }): Promise<Standing> => {
    const { brokers, levels, nodeId: own } = metadata.image
    if (!brokers.has(own)) return 'unknown'
    const tooOld = featuresFault(levels, features ?? [])
    if (tooOld !== null) return { tooOld }
    const broker = brokers.get(nodeId)
    if (broker === undefined) return 'removed'
    return broker.directoryId === null || broker.directoryId === directoryId ? 'member' : 'replaced'
  })
}

/**
 * The watch of a broker over its own membership: one that was removed while it was away is told nothing of the metadata any more, and would
 * wait for their leader for ever. As long as it knows of none it asks the others.
 */
export class Membership {
  /** Rejects when most of the others say that this broker is none of theirs any more, or one that its release is too old. */
  readonly ended: Promise<never>
  readonly #options: MembershipOptions
  #end: (error: Error) => void = () => {}
  #rounds = 0
  #timer: Timer | null = null
  #isAsking = false

  constructor(options: MembershipOptions) {
    this.#options = options
    this.ended = new Promise((_resolve, reject) => {
      this.#end = reject
    })
    this.ended.catch(() => {})
    this.#wait()
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  /** Somebody who may be anybody says that a release is too old: asks those that it knows at once. */
  doubt(): void {
    if (this.#timer !== null && !this.#isAsking) void this.#standings()
  }

  #wait(): void {
    this.#timer = this.#options.environment.setTimer(ASK_MS, () => {
      void this.#look().then(() => {
        if (this.#timer !== null) this.#wait()
      })
    })
  }

  async #look(): Promise<void> {
    const { isLed } = this.#options
    const standings = await this.#standings()
    const refusals = standings.filter((standing) => standing === 'removed' || standing === 'replaced')
    const isOut = refusals.length * 2 > standings.length && !standings.includes('member') && !isLed()
    this.#rounds = isOut ? this.#rounds + 1 : 0
    if (this.#rounds < ROUNDS || this.#timer === null) return
    this.close()
    this.#end(new NotAMemberError(REASONS[refusals[0]!]))
  }

  /** The answers of all others that this broker knows; none while it knows who leads. Ends the watch where its release is too old. */
  async #standings(): Promise<readonly Standing[]> {
    const { addresses, nodeId, isLed } = this.#options
    if (isLed()) return []
    this.#isAsking = true
    const others = addresses.members.filter(({ id }) => id !== nodeId)
    const standings = await Promise.all(others.map((other) => this.#ask(other)))
    this.#isAsking = false
    const tooOld = standings.find((standing) => isTooOld(standing))
    if (tooOld !== undefined && this.#timer !== null) {
      this.close()
      this.#end(new ReleaseTooOldError(tooOld.tooOld))
    }
    return standings
  }

  async #ask({ host, port }: Member): Promise<Standing> {
    const { peers, nodeId, directoryId } = this.#options
    const body: Asked = { nodeId, directoryId, features: OWN_FEATURES }
    const request = { host, port, name: REQUEST, body, timeoutMs: ANSWER_MS_MAX }
    const answer = await peers.requestAsGuest(request).catch(() => 'unknown')
    if (isTooOld(answer)) return answer
    return answer === 'member' || answer === 'removed' || answer === 'replaced' ? answer : 'unknown'
  }
}
