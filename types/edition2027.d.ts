
// The modules of this project have edition 2027. After an upgrade, run `dgate-cli types`.
declare namespace DGate { interface Edition { 2027: true } }
