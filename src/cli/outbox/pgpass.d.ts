declare module 'pgpass' {
  /** Looks up a password in ~/.pgpass, or in the file that PGPASSFILE names. */
  export default function pgpass(
    connection: { host: string; port: number; database: string | undefined; user: string | undefined },
    callback: (password: string | undefined) => void,
  ): void
}
