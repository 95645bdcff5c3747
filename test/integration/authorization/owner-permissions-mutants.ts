import { edit, type Mutant } from '../../harness/mutant.ts'

const OWNERS = 'src/broker/auth/owner-authorizer.js'

/** A mutant, and a part of the name of the scenario that finds it. */
const mutant = (name: string, scenario: string, file: string, find: string, replace: string) => ({
  name,
  scenario,
  edits: [edit(file, find, replace)],
})

/**
 * Deliberate bugs for mutation testing. Each removes one check that a service acts with the permissions of a
 * resource's owner.
 */
export const OWNER_MUTANTS: readonly (Mutant & { readonly scenario: string })[] = [
  mutant(
    'a definition is saved without authorization',
    'a limit',
    'src/broker/service-host/service-topic-authorizer.js',
    'if (missing !== null)',
    'if (false)',
  ),
  mutant(
    'a service writes without authorization',
    'a limit',
    'src/state-machine/service/adapter/service-context-factory.js',
    'if (!access.mayWrite(actor, topic))',
    'if (false)',
  ),
  mutant(
    'a cached authorization result outlives an ACL change',
    'a schedule calls',
    OWNERS,
    'cached?.version === version',
    'cached',
  ),
  mutant(
    'a new user inherits the definitions of a deleted one',
    'deleted user',
    OWNERS,
    'security.accounts.idOf(owner.name) !== owner.accountId',
    'security.accounts.idOf(owner.name) === null',
  ),
  mutant(
    'the scope of an API key is ignored',
    'API key',
    OWNERS,
    'scope === undefined ? null',
    'true ? null',
  ),
  mutant(
    'delayed records are read without authorization',
    'a delay topic',
    'src/state-machine/service/timers/timer-dispatcher.js',
    'access.sourceDenial(',
    '(() => null)(',
  ),
  mutant(
    'a paused topic is still counted',
    'is counted',
    'src/state-machine/service/input/source-reader.js',
    'if (this.#options.isPaused?.())',
    'if (false)',
  ),
  mutant(
    'a webhook delivers what was read for another',
    'a webhook pauses',
    'src/extensions/webhooks/worker/webhook-worker.js',
    'webhookDenialReason(webhook, this.#context.access.denialOf) !== null',
    'false',
  ),
  mutant(
    'a replaced webhook sends what it had read to the new URL',
    'replaces a webhook',
    'src/extensions/webhooks/worker/webhook-worker.js',
    'const previousFilter = dispatcher.filter;',
    'const previousFilter = dispatcher.filter; dispatcher.update(stored.webhook);',
  ),
  mutant(
    'retention deletes what a paused webhook has not read',
    'a webhook pauses',
    'src/extensions/webhooks/worker/record-expiry.js',
    'nowMs - (this.#blockedSinceMs.get(id) ?? nowMs) >= BLOCKED_MS_MAX',
    'true',
  ),
]
