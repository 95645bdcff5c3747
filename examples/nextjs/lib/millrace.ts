import { Millrace } from 'millrace-client'

interface Queues {
  welcome: { payload: { name: string } }
}

const shared = globalThis as { millrace?: Millrace<Queues> }
shared.millrace ??= new Millrace<Queues>()
export const { millrace } = shared
