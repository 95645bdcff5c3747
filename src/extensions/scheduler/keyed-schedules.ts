import { decodeEvents } from '../../state-machine/log-replay.ts'
import { adapterCodec } from '../../state-machine/service/adapter/adapter-event.ts'
import type { KeyedDefinition, KeyedDefinitionReader } from '../../state-machine/service/keyed-definitions.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { schedulerManifest } from './manifest.ts'
import type { SchedulerEvent } from './state/commands.ts'

/** Reads the schedules that write a record with a key to a topic, including the paused ones. */
export const keyedSchedules: KeyedDefinitionReader = {
  service: schedulerManifest.name,
  createReplay() {
    const codec = adapterCodec(messagePackCodec<SchedulerEvent>())
    const schedules = new Map<string, KeyedDefinition>()
    return {
      apply(batch) {
        for (const { event } of decodeEvents(batch, codec)) {
          if (event?.kind === 'schedule-deleted') schedules.delete(event.id)
          if (event?.kind !== 'schedule-saved') continue
          const { id: name, definition } = event.schedule
          const { topic, key = null } = definition.target
          if (topic === undefined || key === null) schedules.delete(name)
          else schedules.set(name, { name, topic, key: Buffer.from(key) })
        }
      },
      definitions: () => schedules.values(),
    }
  },
}
