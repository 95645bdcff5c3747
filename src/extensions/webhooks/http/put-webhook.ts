import { isSameJson } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { parseVersionCondition } from '../../../endpoint/conditional-requests.ts'
import { requireAccess } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import {
  credentialsOf,
  hasPlaintextCredential,
  REDACTED,
  restoreRedactedCredentials,
} from '../credentials.ts'
import type { WebhookDefinition } from '../definition.ts'
import { toStoredSources } from '../filter/filter-source.ts'
import { toStoredScope } from '../filter/tenant-scope.ts'
import { formatSigningSecret, validateSigningSecret } from '../message/signing-secret.ts'
import { putWebhookPermission, webhookOwnerPermissions } from '../permissions.ts'
import type { Webhook, WebhookChange } from '../state/commands.ts'
import { definitionFromInput, levelError, validateWebhook, type WebhookInput } from '../validate-webhook.ts'
import type { WebhookCipher } from '../webhook-cipher.ts'
import { performCloudEventsHandshake } from './cloudevents-handshake.ts'
import { badRequest, expectReply, notReady, WebhookError } from './problems.ts'
import type { WebhookFacade } from './webhook-facade.ts'

const GENERATED_SECRET_BYTES = 32
/**
 * The maximum number of partitions that one request can add to a webhook. The state machine handles them in
 * one event loop iteration.
 */
const NEW_PARTITIONS_MAX = 2_000

/** On whose behalf, and under which conditions, a webhook is saved. */
interface SaveOptions
  extends Pick<Extract<WebhookChange, { kind: 'put' }>, 'owner' | 'condition' | 'asTenant'> {
  /** Throws if the client has lost its access. Called last, because the handshake and DNS can take long. */
  recheck(): unknown
}

/**
 * Authorizes a user and saves a webhook as that user.
 * @throws WebhookError if the webhook cannot be saved
 */
export async function putWebhook(
  webhooks: WebhookFacade,
  id: string,
  input: WebhookInput,
  request: HttpRequest,
) {
  // Check again: in a bulk request, permissions may have changed during the handshakes of earlier webhooks.
  const recheck = () => requireAccess(request, putWebhookPermission({ id }))
  recheck()
  const owner = webhooks.port.authorize(request, webhookOwnerPermissions(input))
  return saveWebhook(webhooks, id, input, request, { owner, recheck, ...parseVersionCondition(request) })
}

/**
 * Creates or replaces a webhook after validating its definition and URL, and performing the CloudEvents
 * handshake if enabled.
 * @throws WebhookError if the webhook cannot be saved
 */
export async function saveWebhook(
  webhooks: WebhookFacade,
  id: string,
  input: WebhookInput,
  request: HttpRequest,
  { recheck, ...options }: SaveOptions,
) {
  const { environment, sender } = webhooks.components
  const existing = await webhooks.get(id)
  if (isRejected(existing)) throw notReady(existing)
  const previous = existing.kind === 'webhook' ? existing.state.webhook : null
  const { cipher } = webhooks
  // The portal passes settings that are already in their stored form.
  const stored =
    options.asTenant === undefined
      ? toStoredSources(input, webhooks.port.featureLevel, previous?.definition)
      : input
  const checked = resolveInput(stored, previous, cipher)
  const { secret } = checked
  let { definition } = checked
  const error =
    (await sender.validateUrl(definition.url, definition.tenant !== undefined)) ??
    levelError(definition, webhooks.port.featureLevel)
  if (error !== null) throw badRequest(error)
  // A credential is never compared here. A request that fails later could test guesses without changing anything.
  if (
    definition.handshake === true &&
    (hasPlaintextCredential(definitionFromInput(input)) ||
      !isSameJson(definition, (previous && cipher.decrypt(previous))?.definition))
  ) {
    const agreed = await performCloudEventsHandshake(definition, sender)
    if (typeof agreed === 'string') throw new WebhookError('handshake-rejected', agreed)
    definition = agreed
  }
  const starts = await webhooks.fetchStartOffsets(definition, previous?.definition ?? null)
  if (starts === null) throw notReady()
  if (starts.length > NEW_PARTITIONS_MAX)
    throw badRequest(
      `the webhook's new topics have ${starts.length} partitions, but one request can add at most ${NEW_PARTITIONS_MAX}: split the topics across several webhooks`,
    )
  const isSigned = definition.mode !== 'raw'
  if (isSigned || credentialsOf(definition).size > 0) webhooks.requireSecretsKey()
  const fallback = isSigned ? { fallbackSecret: cipher.encryptSecret(id, generateSecret(environment)) } : {}
  const command = {
    kind: 'put',
    id,
    definition: cipher.encryptDefinition(id, definition),
    secret: secret === null ? null : cipher.encryptSecret(id, secret),
    ...fallback,
    starts,
    ...options,
  } as const
  await recheck()
  return expectReply(await webhooks.submit(command, request), 'webhook')
}

/**
 * Validates a webhook update and replaces `[redacted]` placeholders with stored values. A null `secret` keeps
 * the stored signing secrets.
 */
function resolveInput(
  input: WebhookInput,
  previous: Webhook | null,
  cipher: WebhookCipher,
): { readonly definition: WebhookDefinition; readonly secret: string | null } {
  const definition = restoreRedactedCredentials(
    toStoredScope(definitionFromInput(input), previous?.definition),
    previous?.definition ?? null,
    (stored, field) => cipher.decryptCredential(previous!, stored, field),
  )
  if (typeof definition === 'string') throw badRequest(definition)
  if (input.tenant !== undefined && input.all_tenants === true)
    throw badRequest('a webhook cannot have both tenant and all_tenants')
  // A stored definition may have an empty prefix, so the schema allows it.
  if (input.filter?.some(({ prefix }) => prefix === ''))
    throw badRequest('the prefix of a webhook filter condition is empty, which would match every value')
  const [stored] = previous?.secrets ?? []
  if (input.secret === REDACTED && stored === undefined)
    throw badRequest(
      "cannot keep the webhook's secret, because no value is stored: omit it or send the actual value",
    )
  const secret = input.secret === REDACTED ? null : (input.secret ?? null)
  const currentSecret = stored === undefined ? null : cipher.decryptSecret(previous!.id, stored.secret)
  const error = validateWebhook(definition, secret, currentSecret)
  if (error !== null) throw badRequest(error)
  return { definition, secret }
}

/**
 * Gives a webhook a new signing secret, which is generated unless `rotation` has one.
 * @throws WebhookError if the secret is invalid or cannot be stored
 */
export async function rotateSecret(
  webhooks: WebhookFacade,
  { id, definition }: Webhook,
  rotation: { readonly secret?: string; readonly grace_ms: number },
  request: HttpRequest,
  scope: Pick<WebhookChange, 'asTenant'> = {},
) {
  const { secret = generateSecret(webhooks.components.environment), grace_ms: graceMs } = rotation
  if (secret === REDACTED) throw badRequest(`the new signing secret cannot be the placeholder ${REDACTED}`)
  const error = validateSigningSecret(secret, definition.mode ?? 'standard')
  if (error !== null) throw badRequest(error)
  webhooks.requireSecretsKey()
  const command = {
    kind: 'rotate',
    id,
    secret: webhooks.cipher.encryptSecret(id, secret),
    graceMs,
    ...scope,
  } as const
  return expectReply(await webhooks.submit(command, request), 'webhook')
}

function generateSecret(environment: Environment): string {
  return formatSigningSecret(environment.randomBytes(GENERATED_SECRET_BYTES))
}
