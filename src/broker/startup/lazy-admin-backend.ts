import type { AdminBackend } from '../../gateway/admin/admin-backend.ts'
import { ACTIVITY_QUERY, ACTIVITY_REQUEST } from '../cluster/activity-schema.ts'
import { ENVELOPE_REQUEST, ENVELOPE_STEP } from '../envelope/envelope-schema.ts'
import type { KafkaListener } from '../net/kafka-listener.ts'
import type { AdminComponents, BrokerAdminBackend } from './admin-backend.ts'
import type { ResolvedSettings } from './broker-components.ts'

/**
 * Serves the admin API's requests from other brokers, which a broker without an HTTP listener must do too.
 * Returns a function that loads the backend on first use.
 */
export function serveAdminBackend(
  settings: ResolvedSettings,
  components: AdminComponents,
  listeners: readonly KafkaListener[],
): () => Promise<AdminBackend> {
  let loading: Promise<BrokerAdminBackend> | undefined
  const load = () => {
    loading ??= import('./admin-backend.ts').then(
      ({ BrokerAdminBackend }) => new BrokerAdminBackend(settings, components, listeners),
    )
    return loading
  }
  const peers = components.member?.peers
  peers?.serve(ENVELOPE_REQUEST, ENVELOPE_STEP, async (step, _from, peer) =>
    (await load()).receiver.handle(step, peer),
  )
  peers?.serve(ACTIVITY_REQUEST, ACTIVITY_QUERY, async (query) => (await load()).localActivity(query))
  return load
}
