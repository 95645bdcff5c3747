import { inOrder, type Page } from '../../base/first-names.ts'
import type { HttpRequest } from '../../base/http-route.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import { type Definition, topicsOf } from './definition.ts'
import { publicKeyOf } from './message/signatures.ts'
import type { Fault } from './problem.ts'
import { type ShownParts, webhookBody } from './webhook-body.ts'
import { WebhookCipher } from './webhook-cipher.ts'
import type { Start, WebhookCommand, WebhookQuery, WebhookReply, WebhookState } from './webhook-command.ts'

/** The number of machines among which webhooks are divided, by their ids. */
export const MACHINE_COUNT = 6

/** Of a webhook with more partitions it is not told how far behind it is. */
const PARTITIONS_ASKED_MAX = 1_000

type Port = RoutePort<WebhookCommand, WebhookReply, WebhookQuery>
type ClientCommand = Exclude<WebhookCommand, { kind: 'progress' }>

interface WebhookPage {
  readonly items: readonly WebhookState[]
  readonly next: string | null
}

/** The parts of a shown webhook that whoever shows it knows. */
interface GivenParts extends Pick<ShownParts, 'secret' | 'behind'> {
  readonly isOneOfMany?: boolean
}

/** The webhooks of a cluster as the faces of the system ask for them. */
export class Webhooks {
  readonly port: Port

  constructor(port: Port) {
    this.port = port
  }

  get cipher(): WebhookCipher {
    return new WebhookCipher(this.port.keyring)
  }

  /** Why this broker cannot encrypt a new secret; null if it can. */
  get keyFault(): Fault | null {
    const { problem } = this.port.keyring
    return problem === null
      ? null
      : { fault: 'not-ready', detail: `cannot store the webhook's secrets: ${problem}` }
  }

  async submit(command: ClientCommand, request: HttpRequest | null): Promise<WebhookReply | Refused> {
    // Whoever changes what is not there has nothing made.
    if (command.kind !== 'put' && (await this.port.isUnused())) return { kind: 'unknown' }
    const hasSecrets = command.kind === 'put' || command.kind === 'rotate'
    return this.port.submit(command.id, command, hasSecrets ? this.#withKeyedHash(request) : request)
  }

  /** The hash of an idempotent request is stored. Without a key, it would let a reader of the log guess a password. */
  #withKeyedHash(request: HttpRequest | null): HttpRequest | null {
    const { keyring } = this.port
    if (request?.idempotency === undefined || keyring.keyIds.length === 0) return request
    const requestHash = keyring.fingerprint(request.idempotency.requestHash)
    return { ...request, idempotency: { ...request.idempotency, requestHash } }
  }

  async show(id: string): Promise<WebhookReply | Refused> {
    return (await this.port.isUnused()) ? { kind: 'unknown' } : this.port.query(id, { kind: 'show', id })
  }

  /** A page of all of them, in the order of their ids. `next`: the last name of the page, where there are more. */
  async list(page: Page, request: HttpRequest): Promise<WebhookPage | Refused> {
    if (await this.port.isUnused()) return { items: [], next: null }
    const asked: Promise<WebhookReply | Refused>[] = []
    // A digit is the key of the machine of that number.
    for (let machine = 0; machine < MACHINE_COUNT; machine++)
      asked.push(
        this.port.query(String(machine), { kind: 'list', page: { ...page, limit: page.limit + 1 } }, request),
      )
    const states: WebhookState[] = []
    /** The ends of what was cut: behind the first of them some are not known. */
    const ends: string[] = []
    for (const reply of await Promise.all(asked)) {
      if (isRefused(reply)) return reply
      if (reply.kind !== 'webhooks') continue
      states.push(...reply.states)
      if (reply.isCut) ends.push(reply.states.at(-1)!.webhook.id)
    }
    states.sort((one, other) => inOrder(one.webhook.id, other.webhook.id))
    const [end] = ends.sort(inOrder)
    const shown = states.filter(({ webhook }) => end === undefined || webhook.id <= end).slice(0, page.limit)
    const hasMore = end !== undefined || states.length > shown.length
    return { items: shown, next: hasMore ? shown.at(-1)!.webhook.id : null }
  }

  /** A webhook as clients are shown it. Where many are, public keys are left out: each takes up to a millisecond. */
  bodyOf(state: WebhookState, { isOneOfMany = false, ...parts }: GivenParts): object {
    const { id, definition } = state.webhook
    const { cipher } = this
    const known = this.port.sourceTopics
    const missingTopics = definition.topics.filter((topic) => known?.find(topic) === null)
    const plaintexts = state.webhook.secrets.map((one) => cipher.decryptSecret(id, one.secret) ?? '')
    const publicKeys = isOneOfMany ? [] : plaintexts.map((one) => publicKeyOf(one))
    const secret =
      parts.secret === undefined ? undefined : (cipher.decryptSecret(id, parts.secret) ?? undefined)
    return webhookBody(state, { ...parts, secret, missingTopics, plaintexts, publicKeys })
  }

  /** The number of records in its topics that a webhook has not come to, as was last noted; null: that can't be told now. */
  async behindOf({ webhook, positions }: WebhookState): Promise<number | null> {
    const topics = this.port.sourceTopics
    if (topics === null || positions.length > PARTITIONS_ASKED_MAX) return null
    const own = new Set(webhook.definition.topics.map((name) => topics.find(name)?.topicId))
    const asked = positions
      .filter(({ source }) => own.has(source.topicId))
      .map(async ({ source, offset }) => {
        const end = await topics.endOf(source, Number.MAX_SAFE_INTEGER)
        return end === null ? null : Math.max(0, end.endOffset - Math.max(offset, end.startOffset))
      })
    let behind: number | null = 0
    for (const one of await Promise.all(asked)) behind = behind === null || one === null ? null : behind + one
    return behind
  }

  /** The places to begin at in those topics of a definition that `known` does not have; null: they can't be asked for now. */
  async startsOf(definition: Definition, known: Definition | null): Promise<readonly Start[] | null> {
    const topics = this.port.sourceTopics
    if (topics === null) return null
    // A partition that gets no start position here would later ignore `starts_at`.
    const former = known === null ? [] : topicsOf(known)
    const added = topicsOf(definition).filter((name) => !former.includes(name))
    if (added.length > 0 && !(await topics.passBarrier())) return null
    const asked: Promise<Start | null>[] = []
    for (const name of added) {
      const topic = topics.find(name)
      for (let partition = 0; partition < (topic?.partitionCount ?? 0); partition++) {
        const source = { topicId: topic!.topicId, partition }
        // Earlier calls were addressed to a deleted webhook of the same name, which may have had another owner.
        const isAtEnd = definition.starts_at !== 'earliest' || name === WEBHOOK_CALLS_TOPIC
        asked.push(
          topics
            .endOf(source, Number.MAX_SAFE_INTEGER)
            .then((end) => end && { source, offset: isAtEnd ? end.endOffset : end.startOffset, isAtEnd }),
        )
      }
    }
    const starts = await Promise.all(asked)
    return starts.includes(null) ? null : (starts as Start[])
  }
}
