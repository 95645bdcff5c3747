export const FAILOVER_MUTANTS = []
