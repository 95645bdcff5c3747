import { decodeEvents } from '../../state-machine/log-replay.ts'
import { adapterCodec } from '../../state-machine/service/adapter/adapter-event.ts'
import type { DefinitionReader } from '../../state-machine/service/keyed-definitions.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { mapCredentials } from './credentials.ts'
import { webhookManifest } from './manifest.ts'
import type { Webhook, WebhookEvent } from './state/commands.ts'

/** Reads the encrypted secrets without which a webhook pauses. See `WebhookCipher.decrypt`. */
export const webhookSecrets: DefinitionReader<string> = {
  service: webhookManifest.name,
  createReplay() {
    const codec = adapterCodec(messagePackCodec<WebhookEvent>())
    const webhooks = new Map<string, Webhook>()
    return {
      apply(batch) {
        for (const { event } of decodeEvents(batch, codec)) {
          if (event?.kind === 'webhook') webhooks.set(event.webhook.id, event.webhook)
          else if (event?.kind === 'deleted') webhooks.delete(event.id)
          else if (event?.kind === 'changed' && webhooks.has(event.id))
            webhooks.set(event.id, { ...webhooks.get(event.id)!, ...event.change })
        }
      },
      definitions: () => [...webhooks.values()].flatMap(secretsOf),
    }
  },
}

function secretsOf({ definition, secrets: [current] }: Webhook): string[] {
  const secrets = current === undefined || definition.mode === 'raw' ? [] : [current.secret]
  mapCredentials(definition, (stored) => {
    secrets.push(stored)
    return stored
  })
  return secrets
}
