
// The modules of this project have `edition: 2027`. After an upgrade, run `dgate-cli types --edition 2027`.
declare namespace DGate { interface Edition { 2027: true } }
