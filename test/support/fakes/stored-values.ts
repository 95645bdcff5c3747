import type {
  ValueCapability,
  ValueReader,
  ValueWrite,
} from '../../../src/state-machine/service/service-machine.ts'

/** Keeps the stored values of a state machine in memory, for tests that run it without a host. */
export class FakeStoredValues {
  readonly #machine: ValueCapability
  /** The values by offset. */
  readonly texts: string[]

  /** Pass the `texts` of another instance if `machine` was restored from a checkpoint. */
  constructor(machine: ValueCapability, texts: string[] = ['']) {
    this.#machine = machine
    this.texts = texts
  }

  /** The functions to spread into the state machine's context. */
  readonly reader: ValueReader = {
    readValue: (key) => ({ text: this.texts[this.#machine.valueOffset(key) ?? -1] ?? null }),
    tryReadValues: (keys) => keys.map((key) => this.reader.readValue(key).text),
  }

  /** Stores the values of a decision whose events were applied. */
  write({ values = [] }: { readonly values?: readonly ValueWrite[] }): void {
    for (const { key, text, tail = '' } of values)
      this.#machine.setValueOffset(key, this.texts.push(`${text}${tail}`) - 1)
  }
}
