let rowCount = 0

/** Returns an outbox row with a new ID. A string is the body's JSON text. */
export function row(kind: string, target: string, body: object | string, orderingKey?: string) {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return { id: `${++rowCount}`, kind, target, body: text, ordering_key: orderingKey }
}

export type Row = ReturnType<typeof row>
