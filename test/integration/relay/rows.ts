import { onTestFinished, vi } from 'vitest'
import { EffectWriter } from '../../../src/broker/service-host/effect-writer.ts'
import { deferred } from '../../support/runtime/wait.ts'

let rowCount = 0

/** Returns an outbox row with a new ID. A string is the body's JSON text. */
export function row(kind: string, target: string, body: object | string, orderingKey?: string) {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return { id: `${++rowCount}`, kind, target, body: text, ordering_key: orderingKey }
}

export type Row = ReturnType<typeof row>

/** Delays the services' writes to topics until the result is called. */
export function delayRecords(): () => void {
  const { promise, resolve } = deferred<void>()
  const { deliver } = EffectWriter.prototype
  const spy = vi.spyOn(EffectWriter.prototype, 'deliver')
  spy.mockImplementation(function (this: EffectWriter, ...args) {
    return promise.then(() => deliver.apply(this, args))
  })
  onTestFinished(() => {
    resolve()
    spy.mockRestore()
  })
  return resolve
}
