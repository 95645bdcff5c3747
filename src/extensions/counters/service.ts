import { defineService } from '../../state-machine/service/define-service.ts'
import { changesRoute } from './http/changes-route.ts'
import { counterRoutes, counterRows } from './http/counter-routes.ts'
import { counterSettingsRoutes } from './http/settings-routes.ts'
import { sketchRoutes } from './http/sketch-routes.ts'
import { counterManifest } from './manifest.ts'
import { counterCommands } from './resp/counter-commands.ts'
import type { CounterCommand, CounterQuery, CounterReply } from './state/counter-command.ts'
import { type CounterEvent, counterCodec } from './state/counter-event.ts'
import { CounterMachine } from './state/counter-machine.ts'
import { IncrementDigest } from './state/increment-aggregation.ts'
import { COMPACT_CHANGES } from './state/packed-changes.ts'
import { CounterPuller } from './worker/counter-puller.ts'
import { startSettingsReconciler } from './worker/settings-reconciler.ts'

/** The built-in counter service. Counters are sharded across its state machines by namespace and name. */
export const counterService = defineService<
  CounterCommand,
  CounterEvent,
  CounterReply,
  CounterQuery,
  CounterMachine
>({
  ...counterManifest,
  codec: counterCodec,
  compactForm: COMPACT_CHANGES,
  createMachine: (timerQueue, _tokenMin, memory, timeline) =>
    new CounterMachine(timerQueue, memory, timeline),
  startWorker: ({ settings }, { environment }, port) => startSettingsReconciler(settings, port, environment),
  endpoints: (port) => ({
    routes: [
      ...counterRoutes(port),
      ...sketchRoutes(port),
      ...counterSettingsRoutes(port),
      changesRoute(port),
    ],
    rowKinds: [counterRows(port)],
    links: new CounterPuller(port),
    commands: counterCommands(port),
  }),
  sources: {
    ...counterManifest.sources,
    createDigest: (topic, machineOf, isPerRecord, { partition }, mirroredEnd = 0) =>
      new IncrementDigest(topic, machineOf, isPerRecord, { partition, mirroredEnd }),
  },
})
