import type { HttpRequest } from '../../base/http-route.ts'
import { conditionOf } from '../../base/http-version.ts'
import { isRefused } from '../../machine/answers.ts'
import type { Definition } from './definition.ts'
import { definitionIn, definitionProblem, type GivenWebhook } from './given-webhook.ts'
import { shakeHands } from './handshake.ts'
import { newSecret } from './message/secret.ts'
import { type Fault, malformed, notReady, type ShownReply, shownIn } from './problem.ts'
import { rightsOfDeliveries } from './rights.ts'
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
  const owner = webhooks.port.authorize(request, rightsOfDeliveries(given))
  const known = await webhooks.show(id)
  if (isRefused(known)) return notReady(known)
  const former = known.kind === 'webhook' ? known.state.webhook : null
  const { secret = null } = given
  let definition = definitionIn(given, former)
  const fault = definitionProblem(definition, secret, former) ?? (await sender.problemOf(definition.url))
  if (fault !== null) return malformed(fault)
  if (definition.handshake === true && !isSame(definition, former?.definition)) {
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
  const spare =
    definition.mode === 'raw' ? {} : { spareSecret: newSecret(environment.randomBytes(SECRET_BYTES)) }
  const put = {
    kind: 'put',
    id,
    definition,
    owner,
    secret,
    ...spare,
    starts,
    ...conditionOf(request),
  } as const
  return shownIn(await webhooks.submit(put, request))
}

function isSame(one: Definition, other: Definition | undefined): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}
