# Makes the component of this member the Primary Component. That has no effect if it is.
sql "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES';"
ok
