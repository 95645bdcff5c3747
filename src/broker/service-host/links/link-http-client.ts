import type { Environment } from '../../../base/environment.ts'
import { tryOrNull } from '../../../base/errors.ts'
import type { HttpSender, OutboundRequest, SendErrorCode } from '../../../base/http-sender.ts'
import { hasLongKey } from '../../../base/json-syntax.ts'
import { boundedString, listOf, objectOf, printablePeerMessage } from '../../../base/peer-schemas.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { sleep } from '../../../base/timing.ts'
import { type Link, linkSecretContext } from '../../../model/broker/link.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import type { LinkFailure, LinkRequest } from '../../../state-machine/service/linked-resource.ts'
import { LINEAGE_MAX } from '../../metadata/cluster-lineage.ts'

const RESPONSE_BYTES_MAX = 4 * 1024 * 1024
/** Bounds the time of `JSON.parse`, in the units of `parseCost`. The largest honest response fits. */
const PARSE_COST_MAX = 600_000
/** Longer responses are parsed one at a time, each in its own iteration of the event loop. */
const INLINE_LENGTH_MAX = 32 * 1024
/** The errors after which the other cluster cannot have received the request. */
const UNSENT: readonly SendErrorCode[] = ['blocked', 'dns_error', 'connection_refused']
/** The statuses that another address of the link might not return. */
const isBrokerSpecific = (status = 500) => status >= 500 || status < 400 || [401, 404, 421].includes(status)
const hasLineage = objectOf({ lineage: listOf(boundedString(100), LINEAGE_MAX) })

type Result<Response> = { readonly body: Response } | (LinkFailure & { readonly isUnsent?: boolean })
type Credentials = Pick<OutboundRequest, 'headers' | 'identity'>

/** Sends the HTTP requests of one version of a link. It keeps using a URL until a request to it fails. */
export class LinkHttpClient {
  readonly link: Link
  readonly #sender: HttpSender
  readonly #keyring: Keyring
  readonly #environment: Environment
  readonly #turns = new SerialQueue()
  #credentials: Credentials | null = null
  #urlIndex = 0

  constructor(link: Link, sender: HttpSender, keyring: Keyring, environment: Environment) {
    this.link = link
    this.#sender = sender
    this.#keyring = keyring
    this.#environment = environment
  }

  async post<Response>(request: LinkRequest<Response>): Promise<Result<Response>> {
    const { urls } = this.link.services!
    let result: Result<Response> = { failure: 'the link has no URL in services.urls' }
    for (let attempt = 0; attempt < urls.length; attempt++) {
      const index = this.#urlIndex
      result = await this.#postTo(urls[index]!, request)
      if ('body' in result) break
      if (index === this.#urlIndex && isBrokerSpecific(result.status))
        this.#urlIndex = (index + 1) % urls.length
      if (!result.isUnsent) break
    }
    return result
  }

  async #postTo<Response>(url: string, request: LinkRequest<Response>): Promise<Result<Response>> {
    const { tls, sourceClusterId: cluster } = this.link
    const { path, body, schema, timeoutMs, idempotencyKey } = request
    if (tls !== undefined && !/^https:/i.test(url))
      return { failure: `the link uses TLS, so ${url} must be an https URL`, isUnsent: true }
    this.#credentials ??= this.#decrypt()
    if (this.#credentials === null)
      return { failure: "cannot decrypt the link's credentials: check this broker's secrets key" }
    const response = await this.#sender.send({
      ...this.#credentials,
      method: 'POST',
      url: url.replace(/\/$/, '') + path,
      headers: { ...this.#credentials.headers, ...(idempotencyKey && { 'idempotency-key': idempotencyKey }) },
      body: Buffer.from(JSON.stringify({ ...body, cluster })),
      timeoutMs,
      responseBytesMax: RESPONSE_BYTES_MAX,
      needsBody: true,
    })
    if ('error' in response)
      return { failure: `cannot reach ${url}: ${response.error}`, isUnsent: UNSENT.includes(response.error) }
    const { status } = response
    const text = response.body
    if (text.length > INLINE_LENGTH_MAX) await this.#turns.run(() => sleep(this.#environment, 0))
    const isCheap = text.length <= INLINE_LENGTH_MAX || parseCost(text) <= PARSE_COST_MAX
    const json: unknown = isCheap && !hasLongKey(Buffer.from(text)) ? tryOrNull(() => JSON.parse(text)) : null
    if (status !== 200) {
      const detail = printablePeerMessage((json as { detail?: unknown } | null)?.detail)
      return {
        failure: `${url} returned HTTP ${status}${detail && `: ${detail}`}`,
        status,
        isUnsent: status === 421,
      }
    }
    if (!hasLineage(json) || !schema(json)) return { failure: `${url} sent an invalid or oversized response` }
    return json.lineage.includes(cluster) ? { body: json } : { failure: `${url} is not cluster ${cluster}` }
  }

  #decrypt(): Credentials | null {
    const { name, tls, login } = this.link
    const [password, key] = [login?.password, tls?.key].map(
      (secret) => secret && this.#keyring.decrypt(secret, linkSecretContext(name)),
    )
    if (password === null || key === null) return null
    const basic = login && Buffer.from(`${login.username}:${password}`).toString('base64')
    return {
      headers: { 'content-type': 'application/json', ...(basic && { authorization: `Basic ${basic}` }) },
      ...(tls && {
        identity: {
          ...(tls.ca && { ca: tls.ca }),
          ...(tls.cert && { certificate: tls.cert }),
          ...(key && { key }),
        },
      }),
    }
  }
}

/** Estimates the work of parsing JSON. An element counts 1, and a string, array or object counts 4 more. */
function parseCost(text: string): number {
  let cost = 0
  let isInString = false
  for (let index = 0; index < text.length && cost <= PARSE_COST_MAX; index++) {
    const character = text[index]
    if (isInString) {
      if (character === '\\') index++
      else if (character === '"') isInString = false
    } else if (character === ',') cost++
    else if (character === '"' || character === '[' || character === '{') {
      isInString = character === '"'
      cost += 4
    }
  }
  return cost
}
