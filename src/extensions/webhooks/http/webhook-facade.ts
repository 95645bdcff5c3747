import { sumBy } from '../../../base/collections.ts'
import { compareStrings, type PageRequest } from '../../../base/page-collector.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/service-records.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { KEY_SEARCH_KEYS_MAX } from '../../../state-machine/service/input/source-topics.ts'
import type { ItemPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { subscribedTopics, type WebhookDefinition } from '../definition.ts'
import type {
  PortalLink,
  PortalLinkCommand,
  Webhook,
  WebhookChange,
  WebhookCommand,
  WebhookQuery,
  WebhookReply,
  WebhookStartOffset,
  WebhookState,
  WebhookSubset,
} from '../state/commands.ts'
import { WebhookCipher } from '../webhook-cipher.ts'
import { AttemptLog } from './attempt-log.ts'
import { badRequest, expectReply, notReady, WebhookError } from './problems.ts'

/** Lag is not reported for a webhook that reads more partitions than this. */
const LAG_PARTITIONS_MAX = 1_000

type Port = RoutePort<WebhookCommand, WebhookReply, WebhookQuery>

/**
 * The interface through which HTTP handlers send commands and queries to the webhook state machines of the
 * cluster.
 */
export class WebhookFacade {
  readonly port: Port

  constructor(port: Port) {
    this.port = port
  }

  get cipher(): WebhookCipher {
    return new WebhookCipher(this.port.keyring)
  }

  /** The broker components that handlers use. Throws a `WebhookError` before the service starts. */
  get components() {
    const { environment, sender, sourceTopics } = this.port
    if (environment === null || sender === null || sourceTopics === null) throw notReady()
    return { environment, sender, sourceTopics }
  }

  get attemptLog(): AttemptLog {
    const { sourceTopics, environment } = this.components
    return new AttemptLog(sourceTopics, environment)
  }

  /** Returns a webhook with its secrets in plaintext. Throws a `WebhookError` if this broker lacks the key. */
  decrypt(webhook: Webhook): Webhook {
    const decrypted = this.cipher.decrypt(webhook)
    if (decrypted !== null) return decrypted
    throw new WebhookError(
      'secrets-unavailable',
      "this broker does not have the secrets key that encrypted the webhook's secrets: restore the key, or set the secrets again",
    )
  }

  /** Throws a `WebhookError` if this broker cannot encrypt new secrets. */
  requireSecretsKey(): void {
    const { unavailableReason } = this.port.keyring
    if (unavailableReason !== null)
      throw new WebhookError('not-ready', `cannot store the webhook's secrets: ${unavailableReason}`)
  }

  async submit(command: WebhookChange, request: HttpRequest | null): Promise<WebhookReply | Rejected> {
    // Changing a missing webhook must not create the service's topic.
    if (command.kind !== 'put' && (await this.port.isUnused())) return { kind: 'unknown' }
    const hasSecrets = command.kind === 'put' || command.kind === 'rotate'
    return this.port.submit(command.id, command, hasSecrets ? this.#withKeyedHash(request) : request)
  }

  /**
   * Replaces an idempotent request's hash with a keyed hash. The hash is stored, and without a key a reader
   * of the log could use it to guess a password.
   */
  #withKeyedHash(request: HttpRequest | null): HttpRequest | null {
    const { keyring } = this.port
    if (request?.idempotency === undefined || keyring.keyIds.length === 0) return request
    const requestHash = keyring.fingerprint(request.idempotency.requestHash)
    return { ...request, idempotency: { ...request.idempotency, requestHash } }
  }

  async get(id: string): Promise<WebhookReply | Rejected> {
    return (await this.port.isUnused()) ? { kind: 'unknown' } : this.port.query(id, { kind: 'show', id })
  }

  /**
   * Returns one page of webhooks from all partitions, sorted by name. `next` is the last name if more follow,
   * and otherwise null.
   */
  async list(
    page: PageRequest,
    request: HttpRequest,
    subset: WebhookSubset,
  ): Promise<ItemPage<WebhookState>> {
    if (await this.port.isUnused()) return { items: [], next: null }
    const query = {
      kind: 'list',
      page: { ...page, limit: page.limit + 1 },
      ...definedFields(subset),
    } as const
    const queries = this.port.allPartitions.map((key) => this.port.query(key, query, request))
    const states: WebhookState[] = []
    /**
     * The last name in each truncated reply. The merged list is complete only up to the smallest of these.
     */
    const truncatedAt: string[] = []
    for (const result of await Promise.all(queries)) {
      const reply = expectReply(result, 'webhooks')
      states.push(...reply.states)
      if (reply.isTruncated) truncatedAt.push(reply.states.at(-1)!.webhook.id)
    }
    states.sort((a, b) => compareStrings(a.webhook.id, b.webhook.id))
    const [end] = truncatedAt.sort(compareStrings)
    const items = states.filter(({ webhook }) => end === undefined || webhook.id <= end).slice(0, page.limit)
    const hasMore = end !== undefined || states.length > items.length
    return { items, next: hasMore ? items.at(-1)!.webhook.id : null }
  }

  /** Returns all webhooks of a tenant, sorted by name. */
  async listTenant(tenant: string, request: HttpRequest): Promise<readonly WebhookState[]> {
    const states: WebhookState[] = []
    for (let after: string | null = ''; after !== null; ) {
      const page = await this.list({ prefix: '', after, limit: KEY_SEARCH_KEYS_MAX }, request, { tenant })
      states.push(...page.items)
      after = page.next
      if (states.length > KEY_SEARCH_KEYS_MAX)
        throw badRequest(
          `tenant ${tenant} has more than ${KEY_SEARCH_KEYS_MAX} webhooks: query them individually`,
        )
    }
    return states
  }

  /** Returns the valid portal links of a tenant, or only the one with `linkId`. */
  async links(tenant: string, linkId?: string): Promise<readonly PortalLink[]> {
    if (await this.port.isUnused()) return []
    const query = { kind: 'links', tenant, ...definedFields({ linkId }) } as const
    return expectReply(await this.port.query(tenant, query), 'links').links
  }

  /** Creates or revokes portal links, and returns them. */
  async changeLinks(command: PortalLinkCommand, request: HttpRequest): Promise<readonly PortalLink[]> {
    if (command.kind === 'revoke-links' && (await this.port.isUnused())) return []
    const tenant = command.kind === 'create-link' ? command.link.template.tenant : command.tenant
    return expectReply(await this.port.submit(tenant, command, request), 'links').links
  }

  /**
   * Returns the number of records after a webhook's committed positions, or null if that cannot be determined
   * now.
   */
  async fetchLag({ webhook, positions }: WebhookState): Promise<number | null> {
    const topics = this.port.sourceTopics
    if (topics === null) return null
    const inputs = webhook.definition.topics.flatMap((name) => topics.find(name) ?? [])
    if (sumBy(inputs, ({ partitionCount }) => partitionCount) > LAG_PARTITIONS_MAX) return null
    const offsets = new Map(
      positions.map(({ source, offset }) => [source.topicId + source.partition, offset]),
    )
    const queries = inputs
      .flatMap(({ topicId, partitionCount: length }) =>
        Array.from({ length }, (_, partition) => ({ topicId, partition })),
      )
      .map(async (source) => {
        // A partition that was added later has no position until the webhook reads it.
        const offset = offsets.get(source.topicId + source.partition) ?? 0
        const end = await topics.endOf(source, Number.MAX_SAFE_INTEGER)
        return end === null ? null : Math.max(0, end.endOffset - Math.max(offset, end.startOffset))
      })
    const lags = await Promise.all(queries)
    return lags.includes(null) ? null : sumBy(lags, (lag) => lag!)
  }

  /**
   * Returns the start offsets for the topics in `definition` that are not in `previous`, or null if they
   * cannot be fetched now.
   */
  async fetchStartOffsets(
    definition: WebhookDefinition,
    previous: WebhookDefinition | null,
  ): Promise<readonly WebhookStartOffset[] | null> {
    const topics = this.port.sourceTopics
    if (topics === null) return null
    // A partition that gets no start position here would later ignore `starts_at`.
    const previousTopics = previous === null ? [] : subscribedTopics(previous)
    const added = subscribedTopics(definition).filter((name) => !previousTopics.includes(name))
    if (added.length > 0 && !(await topics.passBarrier())) return null
    const queries: Promise<WebhookStartOffset | null>[] = []
    for (const name of added) {
      const topic = topics.find(name)
      for (let partition = 0; partition < (topic?.partitionCount ?? 0); partition++) {
        const source = { topicId: topic!.topicId, partition }
        // Earlier calls were addressed to a deleted webhook of the same name, which may have had another
        // owner.
        const isAtEnd = definition.starts_at !== 'earliest' || name === WEBHOOK_CALLS_TOPIC
        queries.push(
          topics
            .endOf(source, Number.MAX_SAFE_INTEGER)
            .then((end) => end && { source, offset: isAtEnd ? end.endOffset : end.startOffset, isAtEnd }),
        )
      }
    }
    const starts = await Promise.all(queries)
    return starts.includes(null) ? null : (starts as WebhookStartOffset[])
  }
}

/** Omits undefined fields, which the encoding between brokers might not preserve. */
function definedFields<Fields extends object>(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Fields
}
