import { requireAccess } from '../../base/http-problem.ts'
import type { HttpRequest } from '../../base/http-route.ts'
import { conditionOf } from '../../base/http-version.ts'
import { isRefused } from '../../machine/answers.ts'
import { credentialsOf, keepCredentials, REDACTED } from './credentials.ts'
import type { Definition } from './definition.ts'
import { definitionIn, definitionProblem, type GivenWebhook } from './given-webhook.ts'
import { shakeHands } from './handshake.ts'
import { newSecret } from './message/secret.ts'
import { type Fault, malformed, notReady, type ShownReply, shownIn } from './problem.ts'
import { rightsOfDeliveries, rightToPut } from './rights.ts'
import type { WebhookCipher } from './webhook-cipher.ts'
import type { Webhook } from './webhook-command.ts'
import type { Webhooks } from './webhooks.ts'

export const SECRET_BYTES = 32
/** The most partitions that a webhook begins to read by one command: a machine decides about all of them in one turn. */
const STARTS_MAX = 2_000

/** Makes or changes a webhook, once all of it was looked at, its URL and its receiver too. */
export async function putWebhook(
  webhooks: Webhooks,
  id: string,
  given: GivenWebhook,
  request: HttpRequest,
): Promise<ShownReply | Fault> {
  const { environment, sender } = webhooks.port
  if (environment === null || sender === null) return notReady()
  // In a bulk request, this webhook has waited for the handshakes of earlier ones.
  requireAccess(request, rightToPut({ id }))
  const owner = webhooks.port.authorize(request, rightsOfDeliveries(given))
  const known = await webhooks.show(id)
  if (isRefused(known)) return notReady(known)
  const former = known.kind === 'webhook' ? known.state.webhook : null
  const { cipher } = webhooks
  const checked = plaintextOf(given, former, cipher)
  if ('fault' in checked) return checked
  const { secret } = checked
  let { definition } = checked
  const fault = await sender.problemOf(definition.url)
  if (fault !== null) return malformed(fault)
  if (definition.handshake === true && !isSame(definition, (former && cipher.decrypt(former))?.definition)) {
    const agreed = await shakeHands(definition, sender)
    if (typeof agreed === 'string') return { fault: 'handshake-rejected', detail: agreed }
    definition = agreed
  }
  const starts = await webhooks.startsOf(definition, former?.definition ?? null)
  if (starts === null) return notReady()
  if (starts.length > STARTS_MAX)
    return malformed(
      `the webhook's new topics have ${starts.length} partitions, but one request can add at most ${STARTS_MAX}: split the topics across several webhooks`,
    )
  const isSigned = definition.mode !== 'raw'
  const keyFault = isSigned || credentialsOf(definition).size > 0 ? webhooks.keyFault : null
  if (keyFault !== null) return keyFault
  const spare = isSigned
    ? { spareSecret: cipher.encryptSecret(id, newSecret(environment.randomBytes(SECRET_BYTES))) }
    : {}
  const put = {
    kind: 'put',
    id,
    definition: cipher.encryptDefinition(id, definition),
    owner,
    secret: secret === null ? null : cipher.encryptSecret(id, secret),
    ...spare,
    starts,
    ...conditionOf(request),
  } as const
  requireAccess(request, rightToPut({ id }))
  return shownIn(await webhooks.submit(put, request))
}

/** Validates an update and resolves its placeholders. A null `secret` keeps the stored signing secrets. */
function plaintextOf(
  given: GivenWebhook,
  former: Webhook | null,
  cipher: WebhookCipher,
): { readonly definition: Definition; readonly secret: string | null } | Fault {
  const definition = keepCredentials(definitionIn(given), former?.definition ?? null, (stored, field) =>
    cipher.decryptCredential(former!, stored, field),
  )
  if (typeof definition === 'string') return malformed(definition)
  const [stored] = former?.secrets ?? []
  if (given.secret === REDACTED && stored === undefined)
    return malformed(
      "cannot keep the webhook's secret, because no value is stored: omit it or send the actual value",
    )
  const secret = given.secret === REDACTED ? null : (given.secret ?? null)
  const currentSecret = stored === undefined ? null : cipher.decryptSecret(former!.id, stored.secret)
  const problem = definitionProblem(definition, secret, currentSecret)
  return problem === null ? { definition, secret } : malformed(problem)
}

function isSame(one: Definition, other: Definition | undefined): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}
