import { sleep } from '../../base/timing.ts'
import { changeEntry, type SecurityStore } from '../../security/security-store.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import { checkProtections, isRequired, protectionsThatAre } from '../options/protections.ts'

/** The table and name of `PROTECTIONS_ENTRY`. */
const ENTRY = { table: 'cluster-key', name: 'protections' } as const
const RETRY_MS = 1_000

/**
 * Checks this broker's protections against the cluster's, and records those that are new. Call it before any
 * client is served.
 * @throws OptionsError if the options lack a protection that the cluster requires
 */
export async function enforceProtections(
  { options, environment, logger }: BrokerSettings,
  store: SecurityStore,
): Promise<void> {
  const recorded = store.entries(ENTRY.table).get(ENTRY.name)
  checkProtections(options, recorded)
  const on = protectionsThatAre(true, options)
  const off = protectionsThatAre(false, options)
  // A peer secret alone does not keep any client out.
  if (recorded === undefined && on.every((name) => name === 'peer')) return
  const waived = off.filter((name) => isRequired(name, recorded))
  if (waived.length > 0)
    logger.warn("started without some of the cluster's protections because of --allow-unsecured", {
      protections: waived.join(),
    })
  const isPermanent = options.get('security.allow.unsecured').includes('permanently')
  const fields = [...on, ...off.filter((name) => isPermanent || !waived.includes(name))]
    .map((name) => [name, on.includes(name) ? 'on' : 'off'] as const)
    .filter(([name, state]) => recorded?.get(name) !== state)
  if (fields.length === 0) return
  for (;;) {
    const reason = await changeEntry(store, { ...ENTRY, fields })
    if (reason === null) return
    logger.warn('failed to record that the cluster is secured; will retry', { reason })
    await sleep(environment, RETRY_MS)
  }
}
