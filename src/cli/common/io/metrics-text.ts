/** Formats metrics without labels in the Prometheus text format. A metric whose value is unknown has no sample. */
export function formatSamples<Name extends string>(
  help: Readonly<Record<Name, string>>,
  values: Readonly<Record<NoInfer<Name>, number | null | undefined>>,
): string {
  const known = (Object.keys(help) as Name[]).filter((name) => typeof values[name] === 'number')
  const families = known.map((name) => {
    const type = name.endsWith('_total') ? 'counter' : 'gauge'
    const value = values[name] === Number.POSITIVE_INFINITY ? '+Inf' : values[name]
    return `# HELP ${name} ${help[name]}\n# TYPE ${name} ${type}\n${name} ${value}\n`
  })
  return families.join('')
}
