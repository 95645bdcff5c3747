import { fetchRequest } from './fetch-load.ts'
import { openAll } from './open-connections.ts'
import type { LoadControl, PullOutcome, PullTask } from './wire-load-task-types.ts'

/** Fetches from the baseline server at full speed, counting response bytes without parsing them. */
export async function pullLoad(task: PullTask, control: LoadControl): Promise<PullOutcome> {
  const [connection] = await openAll(task.port, 1)
  const request = fetchRequest('limit', { partition: 0, offset: 0 }, task.responseBytes)
  await control.ready()
  const startMs = performance.now()
  let bytes = 0
  await new Promise<void>((resolve, reject) => {
    connection!.onClose(() => reject(new Error('the baseline server closed the connection')))
    const next = (): void => {
      connection!.send(request, (frame) => {
        bytes += frame.length
        if (bytes >= task.bytes) resolve()
        else next()
      })
    }
    for (let index = 0; index < task.inFlight; index++) next()
  })
  const seconds = (performance.now() - startMs) / 1000
  connection!.close()
  return { bytes, seconds }
}
